"""The README's application serves by HTTPS, and its backups bring it back."""

import re
import secrets
import subprocess
from pathlib import Path

import pytest

from tests.apps.app_cluster import DevAppCluster
from tests.apps.blog import Blog
from tests.apps.sample import warnings_in
from tests.support.commands.pages import BLOCK, ROOT

pytestmark = [pytest.mark.root, pytest.mark.timeout(1800)]


def test_the_blog_of_the_readme(dev: DevAppCluster, tmp_path: Path) -> None:
    readme, file = (ROOT / "README.md").read_text(), tmp_path / "readme" / "blog.yml"
    (stack,) = re.findall(r"^```yaml\n(.*?)^```", readme, re.MULTILINE | re.DOTALL)
    (block,) = (each["text"] for each in BLOCK.finditer(readme) if "stack deploy" in each["text"])
    script = block[block.index("covey secret create") :]
    file.parent.mkdir()
    file.write_text(stack.replace("blog.example.com", "blog.localhost"))
    blog = Blog(dev, tmp_path, file)
    (tmp_path / "restic").mkdir()
    (blog.folder / "restic.env").write_text(
        f"RESTIC_REPOSITORY={tmp_path}/restic\nRESTIC_PASSWORD={secrets.token_hex(24)}\n"
    )

    variables = blog.variables | {"PATH": f"{ROOT}/.venv/bin:{blog.variables['PATH']}"}

    def follow(folder: Path, *options: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            ["bash", *options, "-c", script],
            cwd=folder,
            env=variables,
            capture_output=True,
            text=True,
            timeout=900,
            check=False,
        )

    done = follow(blog.folder, "-eu")
    assert (done.returncode, warnings_in(done.stderr)) == (0, []), done.stderr
    blog.request("/wp-admin/install.php")
    blog.install()
    blog.post()
    blog.upload()

    # A colleague has only the stack's file. New passwords would lock the site out of its database.
    follow(file.parent).check_returncode()
    blog.check_data()
    assert "cluster.state" in blog.covey("backup", "ls")

    for service in ("blog_db", "blog_web"):
        blog.covey("backup", "run", service)
    blog.covey("exec", "blog_web", "rm", "-r", "wp-content/uploads")
    delete = 'mariadb -u blog -p"$(cat $MARIADB_PASSWORD_FILE)" -e "delete from blog.wp_posts"'
    blog.covey("exec", "blog_db", "sh", "-c", delete)
    for service in ("blog_db", "blog_web"):
        blog.covey("service", "stop", service)
        blog.covey("backup", "restore", "--force", service)
        blog.covey("service", "start", service)
    blog.check_data()
