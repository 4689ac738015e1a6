"""advice.py: the promise 5, that each fix which `martlet status` prints removes its finding if it is followed.

Belongs here: reading a fix as an operator would. Never here: a remedy that the fix does not name.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Callable
from typing import Any

from . import backups, keys, members
from .applications import Application
from .world import World

Finding = dict[str, Any]
# These describe the last minutes or a busy machine, and only time removes them.
PASSING = {"flapping", "leader-changes", "logged-error", "slow-disk", "slow-network", "clone", "busy-client"}
# The operator may live with these for some steps, and deals with them in this order.
POSTPONED = ["member-down", "mixed-releases", "archive", "ca-keys", "ca-rotation", "ca-exposed", "client-ca",
             "client-certificate"]


def follow_advice(world: World, is_thorough: bool) -> bool:
    """Returns whether the operator has done anything."""
    lines = len(world.lines)
    for application in list(world.applications):
        if is_thorough and not application.is_served(world.any_member()):
            rescue(world, application)
    for _ in range(10):
        findings = [each for each in world.findings() if each["id"] not in PASSING
                    and not world.has_failed(promise(each)) and (is_thorough or each["id"] not in POSTPONED)]
        if not findings:
            break
        ranks = {identifier: rank for rank, identifier in enumerate(POSTPONED)}
        follow(world, min(findings, key=lambda each: ranks.get(each["id"], len(ranks))))
    else:
        world.fail("5: the fixes come to an end", findings)
    return len(world.lines) > lines


def rescue(world: World, application: Application) -> None:
    """For a client that cannot connect, the manual says to run `martlet status` with its files."""
    keys.restart_application(world, application)
    if not application.is_served(world.any_member()):
        for finding in world.findings(application)[:1]:
            follow(world, finding, application.name)


def promise(finding: Finding, client: str | None = None) -> str:
    return f"5: the fix of {finding['id']} removes it" + (" on an application's host" if client else "")


def follow(world: World, finding: Finding, client: str | None = None) -> None:
    """Follows one sentence after the other, until the finding is gone. With `client`, status runs on its host."""
    text = " ".join([finding["summary"], *finding["evidence"]])
    names = [client] if client else [name for name in keys.NAMES if name in text]

    def remaining() -> list[Finding]:
        hosts = [each for each in world.applications if each.name == client] or [None]
        # ca-keys has two stages, the upgrade and the confirmation, and each has its own fix.
        fields = ("id", "summary") if finding["id"] == "ca-keys" else ("id",)
        return [each for each in world.findings(hosts[0]) if all(each[field] == finding[field] for field in fields)]

    if not client and finding["id"] not in POSTPONED and not world.wait(remaining, world.options.patience / 2):
        return
    world.lines += [f"{client or world.up()[0].name}$ martlet status", f"[{finding['id']}] {text}",
                    f"Fix: {finding['fix']}"]
    for sentence in re.split(r"(?<=\.) (?=[A-Z])|; ", finding["fix"]):
        lines = len(world.lines)
        if applies(world, sentence, names):
            for instruction in re.findall(rf'"(?:martlet|etcdctl) [^"]*"|{"|".join(PHRASES)}', sentence):
                obey(world, instruction, names)
        if len(world.lines) > lines and not world.wait(remaining, 1):
            return
    world.expect(promise(finding, client), remaining)


def applies(world: World, sentence: str, names: list[str]) -> bool:
    """Whether the condition holds with which a sentence begins."""
    if re.search(r"(?i)\bexpired\b", sentence):
        # One that was withdrawn for its expiry is still reported, until its name connects with a new certificate.
        valid = {each.name for each in world.applications if world.days_left(each.stored) > 0}
        return not valid.issuperset(names)
    return not re.search(r"needs none|no longer wanted|permanently lost|martlet init|have wiped", sentence)


def obey(world: World, instruction: str, names: list[str]) -> None:
    """A command whose effect the model knows goes through the action for it. Any other runs as it is printed."""
    known = PHRASES | COMMANDS
    for pattern, remedy in known.items():
        if re.fullmatch(pattern, instruction.strip('"')):
            return remedy(world, names)
    program, *words = shlex.split(instruction.strip('"'))
    if program == "etcdctl":
        return world.etcdctl(*words)
    for application in named(world, names) or [None]:
        values = {"NAME": application.name, "DIR": application.folder} if application else {}
        world.run(world.any_member(), *(values.get(word, word) for word in words), stdin="yes\n")


def named(world: World, names: list[str]) -> list[Application]:
    return [application for application in world.applications if application.name in names]


def rotate(world: World, _: list[str]) -> None:
    """The first command of a rotation prints the further steps."""
    if not world.is_rotating:
        keys.request_rotation(world)
    finish_rotation(world, [])


def finish_rotation(world: World, _: list[str]) -> None:
    if world.is_rotating:
        keys.finish_rotation(world)


def renew(world: World, names: list[str]) -> None:
    for application in named(world, names):
        keys.renew_folder(world, application)


def withdraw(world: World, names: list[str]) -> None:
    for application in named(world, names):
        if world.days_left(application.stored) <= 0:
            application.disconnect()
            keys.lock_out(world, application.name)


def issue(world: World, names: list[str]) -> None:
    for name in names:
        if not named(world, [name]):
            keys.issue_to(world, name)


def confirm(world: World, _: list[str]) -> None:
    """An application that the command names was issued after the restored record, and gets a new certificate."""
    done = world.run(world.any_member(), "ca", "confirm")
    for application in [each for each in world.applications if f"  {each.name} at " in done.stderr]:
        application.disconnect()
        world.applications.remove(application)
        keys.issue_to(world, application.name)
    if done.returncode:
        world.require(world.run(world.any_member(), "ca", "confirm", stdin="yes\n"))


def restart_clients(world: World, names: list[str]) -> None:
    """This also ends an instance that still runs with a withdrawn certificate of the same name."""
    for former in world.withdrawn:
        if former.name in names:
            former.disconnect()
    for application in named(world, names):
        keys.restart_application(world, application)


Remedy = Callable[[World, list[str]], None]
PHRASES: dict[str, Remedy] = {
    r"\b[Ss]tart (?:it|n\d+|the member)\b": lambda world, _: world.start(*world.down()),
    r"[Rr]estart (?:the|each|those|these|that) (?:client|application)s?": restart_clients,
    r"finish the current rotation": finish_rotation,
    r"Finish the upgrade": lambda world, _: members.finish_upgrade(world),
}
COMMANDS: dict[str, Remedy] = {
    r"martlet ca rotate(?: --clients-updated)?": rotate,
    r"martlet ca renew(?: DIR)?": renew,
    r"martlet ca confirm": confirm,
    r"martlet ca withdraw NAME": withdraw,
    r"martlet ca issue NAME --out DIR": issue,
    r"martlet backup resume": lambda world, _: backups.resume(world),
}
