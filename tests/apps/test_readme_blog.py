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
    done = subprocess.run(
        ["bash", "-euc", script],
        cwd=blog.folder,
        env=variables,
        capture_output=True,
        text=True,
        timeout=900,
        check=False,
    )
    assert (done.returncode, warnings_in(done.stderr)) == (0, []), done.stderr
    blog.request("/wp-admin/install.php")
    blog.install()
    blog.post()
    blog.upload()

    for service in ("blog_db", "blog_web"):
        blog.covey("backup", "run", service)
    blog.covey("exec", "blog_web", "rm", "-r", "wp-content/uploads")
    blog.covey(
        "exec", "blog_db", "sh", "-c", 'mariadb -p"$MARIADB_ROOT_PASSWORD" -e "delete from blog.wp_posts"'
    )
    for service in ("blog_db", "blog_web"):
        blog.covey("service", "stop", service)
        blog.covey("backup", "restore", "--force", service)
        blog.covey("service", "start", service)
    blog.check_data()
