"""A team's week with the WordPress sample, by `covey compose`."""

from pathlib import Path

import pytest

from covey.io.user_namespaces import FIRST_ID
from tests.apps.app_cluster import DevAppCluster
from tests.apps.blog import Blog
from tests.apps.sample import traffic, warnings_in

pytestmark = [pytest.mark.root, pytest.mark.timeout(1800)]


def test_a_week_of_the_blog(dev: DevAppCluster, tmp_path: Path) -> None:
    blog = Blog(dev, tmp_path)
    blog.up()
    blog.install()

    with traffic({blog.post: 2, blog.upload: 1}):
        assert warnings_in(blog.covey("compose", "scale", "wordpress=3")) == []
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


def test_the_blog_returns_from_the_trash(dev: DevAppCluster, tmp_path: Path) -> None:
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


def test_the_blog_runs_in_user_namespaces(dev: DevAppCluster, tmp_path: Path) -> None:
    blog = Blog(dev, tmp_path)
    blog.edit("compose.yaml", "    restart:", "    userns_mode: private\n    restart:")
    blog.up()
    blog.install()
    for mode, first_id in (("private", FIRST_ID), ("host", 0), ("private", FIRST_ID)):
        blog.covey("service", "update", "--userns", mode, "blog_db")
        assert blog.covey("exec", "blog_db", "cat", "/proc/self/uid_map").split()[1] == str(first_id)
        for _ in range(3):
            blog.post()
            blog.upload()
        blog.check_data()
    files = [each for node in dev.config.nodes for each in (dev.paths.state(node) / "volumes").rglob("*")]
    assert files
    assert [each for each in files if each.lstat().st_uid >= FIRST_ID] == []
