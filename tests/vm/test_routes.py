"""Routes with the HAProxy of the newest Debian, under systemd, and beside Debian's own service."""

import pytest

from tests.vm.conftest import ADDRESS, Vm

pytestmark = [pytest.mark.root, pytest.mark.timeout(3600)]
WEB = "localhost:5000/demo/web:1"
ANSWER = f"curl -sf -m 20 --cacert /tmp/routes.pem --resolve shop.test:443:{ADDRESS} https://shop.test/"
OURS = "pgrep -u haproxy -f /run/covey/proxy"
ASK = (
    "python3 -c \"import socket; s = socket.socket(socket.AF_UNIX); s.connect('/run/covey/proxy.sock'); {}\""
)
SERVERS = ASK.format("s.send(b'show stat -1 4 -1\\n'); print(s.makefile().read())") + " | grep -c '^r'"


def test_the_proxy_outlives_coveyd_and_ends_with_the_last_route(vm: Vm) -> None:
    vm.run(f"covey service create --name shop --route shop.test=80 --route shop.test/api=80 {WEB}")
    try:
        vm.until("covey route ca >/tmp/routes.pem")
        assert "version=1" in vm.until(ANSWER)
        pid = vm.run(OURS)
        vm.run("systemctl stop coveyd")
        assert "version=1" in vm.run(f"{ANSWER}; systemctl start coveyd")
        vm.until("covey node ls | grep -i ready")
        vm.run("covey service update --env-add A=1 --route-rm shop.test/api --route-add new.test=80 shop")
        vm.until(ANSWER.replace("shop.test", "new.test"))
        vm.run("covey service update --route-add new.test/a=80,sticky=true,hsts=1h,strip-prefix=true shop")
        stripped = ANSWER.replace("shop.test", "new.test").replace("-sf", "-sfi") + "a"
        vm.until(f"[ $({stripped} | grep -c -e version=1 -e covey_task= -e max-age=3600) = 3 ]")
        vm.run("covey service update --route-rm new.test --route-rm new.test/a shop")
        vm.until(f"[ $({SERVERS}) = 1 ]")
        assert "No problems" in vm.run("covey system audit --local")
        assert vm.run(OURS) == pid
        assert vm.run("covey node inspect vm | grep -c 'proxy-\\|certificate-refused' || true") == "0"
    finally:
        vm.run("covey service rm shop; rm -f /tmp/routes.pem")
    vm.until(f"! {OURS}")


def test_what_routes_promise_holds_with_this_haproxy(vm: Vm) -> None:
    """The proofs with a bare HAProxy, but for those that compare times: here the processor is the limit."""
    assert vm.run("haproxy -v").startswith("HAProxy version 3.")
    files = " ".join(f"tests/integration/proxy/test_{each}.py" for each in ("delivery", "load_balancers"))
    said = vm.run(f".venv/bin/python -m pytest -q --timeout 900 {files}")
    assert " passed" in said
