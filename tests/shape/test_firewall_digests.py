"""Firewall chains have the digests that the released code gave them, or an upgrade would replace every table."""

from typing import get_args

import pytest

from agent.network import firewall as f
from agent.network import frame_statements as frame


def _chain(*rule: f.Statement, base: f.BaseChain | None = None) -> f.Chain:
    return f.Chain("any", (rule,), base)


MAC = "02:42:0a:00:00:02"
CHAINS = {  # by the digests of the released code, unless a statement is new or is encoded otherwise now
    "ae6b641658e379f9": _chain(f.Nfproto(f.Family.IPV4), f.Drop()),
    "8a170680eac9c10f": _chain(f.Nfproto(f.Family.IPV6), f.Count(), f.Drop()),
    "14f0b1e7dc7d7010": _chain(f.Nfproto(f.Family.INET), f.Nfproto(f.Family.LINK)),
    "cac8e9b5b21f5560": _chain(f.SourceAddress("10.0.0.0/24"), f.DestAddress("fd00::/64", True)),
    "938c2d2723ed96c2": _chain(f.SourceAddress("10.0.0.0/24", negated=True), f.DestAddress("fd00::/64")),
    "2836d8c4781d41b5": _chain(f.Iifname("eth0"), f.Oifname("eth1", negated=True)),
    "d1e8ae299311351d": _chain(f.Iifkind("bridge"), f.OifnamePrefix("virbr")),
    "33d4e04f45088429": _chain(f.DestPort("udp", 4789), f.VniInSet("encrypted")),
    "616d3f7ba550d554": _chain(f.IsTcp(), f.TcpReset()),
    "08598cb7d34dae57": _chain(f.IsTcp(), f.IsSyn(), f.Drop()),
    "56a8dfafefecf25f": _chain(f.IsUdp(), f.Reject(f.RejectCode.PORT_UNREACHABLE)),
    "98acb20cb813ab79": _chain(f.DestIsLocal(), f.VmapJump("ports")),
    "835df810b0110c6f": _chain(f.OriginalDest("tcp", 8080), f.Notrack()),
    "21e24ea7079918c2": _chain(
        f.OriginalDest("tcp", 8080, "192.0.2.1"), f.Reject(f.RejectCode.HOST_UNREACHABLE)
    ),
    "4de85e1df604c653": _chain(f.IsDnatted(), f.Accept()),
    "9b5fba9a8a2fa336": _chain(f.IsDnatted(negated=True), f.Masquerade()),
    "4eaaffddb8c681b2": _chain(f.CtMarkUnset(), f.SetCtMarkFromSourceMac()),
    "3f9228591242cfa4": _chain(f.RestoreMark()),
    "bac9787ceca66d33": _chain(f.SetDestMacFromMark()),
    "99c3d0f84cf9e542": _chain(f.SourceInSet("seen", negated=True), f.AddSourceToSet("seen")),
    "c6791735ecc455f8": _chain(f.SourceInSet("seen"), f.Jump("known")),
    "0561f3a70b8dbc49": _chain(f.Balance((f.DnatTarget("10.0.0.2", 80), f.DnatTarget("fd00::2")), 3)),
    "219c05285ade9d13": _chain(f.Balance((f.DnatTarget("10.0.0.2"),), by_client=True)),
    "base-cc34817942d94541": _chain(f.Accept(), base=f.BaseChain("filter", f.Hook.INPUT, -310)),
    "base-1a0f4c1b036b92d1": _chain(f.Accept(), base=f.BaseChain("nat", f.Hook.PREROUTING, -100)),
    "base-7aea2ba19a3365cf": _chain(f.Accept(), base=f.BaseChain("filter", f.Hook.EGRESS, 0, "eth0")),
    "base-e05109053e618dec": _chain(f.Accept(), base=f.BaseChain("route", f.Hook.OUTPUT, -150)),
    "base-2c9343096db699fa": _chain(f.Accept(), base=f.BaseChain("filter", f.Hook.FORWARD, 0)),
    "base-ec637e5bcd1752f7": _chain(f.Accept(), base=f.BaseChain("nat", f.Hook.POSTROUTING, 100)),
    "38e53994c1cdb754": _chain(f.CtInvalid(), f.DestPortInSet("published")),
    "c5f73bc4a9fc9be4": _chain(f.CtInvalid(), f.HasSocket(), f.Accept()),
    "5106d21159b47cfa": _chain(f.DestInSet("gone"), f.TcpReset()),
    "95e4db454a19cb31": _chain(f.IsOriginal(), f.IsReply(), f.IsMidstream()),
    "9db2e554a6625f65": _chain(f.ClientAddress("10.0.0.0/8"), f.ServerJump("limited")),
    "ab5c44974d48bb27": _chain(
        *map(frame.EtherType, frame.FrameKind), frame.ArpSender("10.0.0.2"), frame.IsIcmp(4)
    ),
    "f365c3112d935571": _chain(
        frame.SourceMacIsNot(MAC), frame.DestMac(MAC, negated=True), frame.DeliverLocally(MAC)
    ),
    "14a26c1d64fafb13": _chain(frame.SourceMacNotInSet("nodes"), frame.DestMacInSet("nodes")),
    "f06ae98cf813f16c": _chain(frame.IsNeighbourSolicitation(), frame.IsNeighbourAdvertisement("fd00::2")),
    "c68c80fb1ed8bdc1": _chain(f.InSubnets("10.0.0.0/8 192.0.2.1/32", of_client=True)),
    "61ce79f0533e14cd": f.Chain("two", ((f.Accept(),), (f.Drop(),))),
}


@pytest.mark.parametrize("digest", CHAINS)
def test_a_released_chain_has_its_digest(digest: str) -> None:
    assert CHAINS[digest].digest == digest, "classes may be renamed, what their decorators say may not"


def test_every_statement_is_in_a_chain() -> None:
    said = {type(statement) for chain in CHAINS.values() for rule in chain.rules for statement in rule}
    assert said == set(get_args(f.Statement)), "add a chain with the new statement and its digest"
