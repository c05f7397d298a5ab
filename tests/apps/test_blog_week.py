"""A team's week with the WordPress sample, by `covey compose`."""

import secrets
import xmlrpc.client
from pathlib import Path
from typing import Any
from urllib.parse import urlencode, urlsplit

import pytest

from tests.apps.sample import SAMPLES, Sample, traffic, warnings_in
from tests.support.clusters.dev_cluster import DevCluster

pytestmark = [pytest.mark.root, pytest.mark.timeout(1800)]


class Blog(Sample):
    def __init__(
        self, dev: DevCluster, folder: Path, file: Path = SAMPLES / "wordpress" / "compose.yaml"
    ) -> None:
        super().__init__(dev, file, folder / "blog", "blog.localhost")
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
        self.posts[self._call("wp.newPost", post_title=title, post_status="publish")] = title

    def upload(self) -> None:
        data = secrets.token_hex(5_000).encode()
        stored = self._call("wp.uploadFile", name=f"{secrets.token_hex(8)}.txt", type="text/plain", bits=data)
        self.uploads[urlsplit(stored["url"]).path] = data

    def _call(self, method: str, **fields: Any) -> Any:
        body = xmlrpc.client.dumps((1, "admin", self.password, fields), method).encode()
        return xmlrpc.client.loads(self.request("/xmlrpc.php", body, "text/xml").decode())[0][0]

    def check_data(self) -> None:
        assert not [id for id, title in self.posts.items() if title.encode() not in self.request(f"/?p={id}")]
        assert not [path for path, data in self.uploads.items() if self.request(path) != data]
        print(f"all {len(self.posts)} posts and {len(self.uploads)} uploads are there")


def test_a_week_of_the_blog(dev: DevCluster, tmp_path: Path) -> None:
    blog = Blog(dev, tmp_path)
    blog.up()
    blog.install()

    with traffic({blog.post: 2, blog.upload: 1}):
        assert "depend on that one node" in blog.covey("compose", "scale", "wordpress=3")
        before = len(blog.uploads)
        dev.until("uploads to all replicas", lambda: len(blog.uploads) >= before + 9)
        blog.covey("service", "update", "--force", "blog_wordpress")
        blog.covey("compose", "scale", "wordpress=1")
    blog.check_data()

    blog.covey("compose", "down")
    blog.up()
    blog.check_data()

    blog.edit("nginx.conf", "fastcgi_pass", "fastcgi_path")
    assert 'unknown directive "fastcgi_path"' in blog.covey("compose", "up", "-d", exit_code=1)
    blog.edit("nginx.conf", "fastcgi_path", "fastcgi_pass")
    blog.up()
    blog.check_data()


def test_the_blog_returns_from_the_trash(dev: DevCluster, tmp_path: Path) -> None:
    blog = Blog(dev, tmp_path)
    blog.up()
    blog.install()
    for _ in range(10):
        blog.post()
        blog.upload()
    said = blog.covey("compose", "down", "-v", "--yes")
    assert dev.rows("volume", "ls") == []
    blog.covey("trash", "ls")
    blog.covey(*said.rpartition("to get them back: covey ")[2].split())
    blog.up()
    blog.check_data()
