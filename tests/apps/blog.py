"""The WordPress sample, and a record of what it has acknowledged to its authors."""

import http.client
import secrets
import time
import xmlrpc.client
from pathlib import Path
from typing import Any
from urllib.parse import urlencode, urlsplit
from xml.parsers.expat import ExpatError

from tests.apps.app_cluster import AppCluster
from tests.apps.sample import SAMPLES, Sample, warnings_in

_PAGES_MAX = 20  # they are slow


class Blog(Sample):
    def __init__(
        self, dev: AppCluster, folder: Path, file: Path = SAMPLES / "wordpress" / "compose.yaml"
    ) -> None:
        super().__init__(dev, file, folder / "blog", f"blog.{dev.domain}")
        self.variables["BLOG_HOST"] = self.host
        self.password = secrets.token_hex()
        self.posts = dict[str, str]()
        self.uploads = dict[str, bytes]()

    def up(self) -> None:
        assert warnings_in(self.covey("compose", "up", "-d")) == []
        self.dev.until("WordPress to answer", lambda: self.request("/wp-admin/install.php"))

    def install(self) -> None:
        form = {"weblog_title": "Blog", "user_name": "admin", "admin_email": "admin@example.com"}
        form |= {"admin_password": self.password, "admin_password2": self.password}
        assert b"Success!" in self.request("/wp-admin/install.php?step=2", urlencode(form).encode())

    def post(self) -> None:
        title = f"post{secrets.token_hex(8)}"
        id = self._call("wp.newPost", post_title=title, post_status="publish")
        self.acknowledged_s[id], self.posts[id] = time.time(), title

    def upload(self) -> None:
        data = secrets.token_hex(5_000).encode()
        stored = self._call("wp.uploadFile", name=f"{secrets.token_hex(8)}.txt", type="text/plain", bits=data)
        path = urlsplit(stored["url"]).path
        self.acknowledged_s[path], self.uploads[path] = time.time(), data

    def _call(self, method: str, **fields: Any) -> Any:
        body = xmlrpc.client.dumps((1, "admin", self.password, fields), method).encode()
        try:
            return xmlrpc.client.loads(self.request("/xmlrpc.php", body, "text/xml").decode())[0][0]
        except (xmlrpc.client.Fault, ExpatError) as error:  # without its database, it sends an empty 200
            raise http.client.HTTPException(error) from error

    def check_data(self) -> None:
        stored = {(each["post_id"], each["post_title"]) for each in self._call("wp.getPosts", number=100_000)}
        assert not self.posts.items() - stored
        newest = list(self.posts.items())[-_PAGES_MAX:]
        assert not [id for id, title in newest if title.encode() not in self.request(f"/?p={id}")]
        assert not [path for path, data in self.uploads.items() if self.request(path) != data]
        print(f"all {len(self.posts)} posts and {len(self.uploads)} uploads are there")
