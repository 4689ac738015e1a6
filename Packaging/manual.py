#!/usr/bin/env python3
"""manual.py: the man page and the completion for bash, zsh and fish, made from what `martlet --help` says.

    manual.py MARTLET FOLDER      writes martlet.1, bash/martlet, zsh/_martlet and fish/martlet.fish there, and the man
                                  pages of `kubectl martlet` and of `martlet-testbed` and `martlet-lab` beside MARTLET

Belongs here: reading help texts, and the forms of the four files. Never here: what a flag or a command does; that
is said in the flag table of Sources/Settings and beside each command. Standard library only.
"""

from __future__ import annotations

import re
import subprocess
import sys
from dataclasses import dataclass, field
from pathlib import Path

FLAG = re.compile(
    r"^  (?:-(?P<short>\w), )?--(?P<name>\S+)(?: <?(?P<value>[^\s<>()]+)>?)?(?: \(default (?P<default>.*)\))?\n"
    r"(?P<help>(?: {6,}.*\n)+)",
    re.MULTILINE)

FILES = """\
.SH ENVIRONMENT
Every server flag has an environment variable, such as ETCD_DATA_DIR for \\-\\-data\\-dir. The flag takes precedence.
.SH FILES
.TP
.I /etc/martlet/martlet.env
Environment variables for
.BR martlet.service ,
as "martlet cluster create" and "martlet cluster join" write them.
.TP
.I /etc/default/martlet
More variables, which override those.
.TP
.I /var/lib/martlet/default
The default data directory of the service.
.SH SEE ALSO
.BR etcdctl (1)
"""


@dataclass
class Flag:
    """One flag: what its value is ("" for a boolean), its default, what it does."""

    name: str
    value: str
    default: str
    help: str
    short: str

    @property
    def takes(self) -> str:
        """What may stand behind it: "nothing", "folder", "file" or "text"."""
        if not self.value:
            return "nothing"
        if self.name.endswith("dir"):
            return "folder"
        files = ("-file", "-audit-log", "cacert", "cert", "key")
        return "file" if self.name.endswith(files) or self.name == "out" else "text"


@dataclass
class Section:
    """Flags that belong together: a heading of the server's, or a command."""

    title: str  # of a command its usage, "snapshot save FILE"
    text: str
    flags: list[Flag] = field(default_factory=list)
    takes_all: bool = False  # of the server's flags

    @property
    def words(self) -> str:
        """Those that call a command: "snapshot save"."""
        return re.match(r"[a-z]+( [a-z][a-z-]*)*", self.title)[0]

    @property
    def summary(self) -> str:
        return re.split(r"[.:;] ", " ".join(self.text.split()) + " ")[0]


@dataclass
class Program:
    """All that the help texts say."""

    version: str
    about: list[str]
    groups: list[Section]
    commands: list[Section]

    @property
    def flags(self) -> list[Flag]:
        """Those of the server."""
        return [flag for group in self.groups for flag in group.flags]

    @property
    def words(self) -> dict[str, list[str]]:
        """What a command may begin with, and what follows on that: {"import": [], "snapshot": ["save", "restore"]}."""
        found: dict[str, list[str]] = {}
        for command in self.commands:
            first, *rest = command.words.split()
            found.setdefault(first, []).extend(rest)
        return found


def said(*command: str) -> str:
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout


def flags_in(text: str) -> list[Flag]:
    """The flags of a help text. Commands have the default behind the help, the server before it."""
    flags = []
    for match in FLAG.finditer(text):
        about = " ".join(match["help"].split())
        end = re.search(r" \(default (.*)\)$", about)
        flags.append(Flag(match["name"], match["value"] or "", match["default"] or (end[1] if end else ""),
                          about[:end.start()] if end else about, match["short"] or ""))
    return flags


def read(martlet: str) -> Program:
    """Asks the program, and each of its commands."""
    text = said(martlet, "--help")
    head, *parts = re.split(r"^(?=[A-Z].*:\n  --)", text, flags=re.MULTILINE)
    groups = [Section(part.split(":\n")[0], "", flags_in(part)) for part in parts]
    version = re.search(r"martlet Version: (\S+)", said(martlet, "--version"))[1]
    program = Program(version, head.strip().split("\n\n")[-1:], groups, [])
    known = {flag.name: flag for flag in program.flags}
    for usage in re.findall(r"^  martlet (.*?)  ", head, re.MULTILINE):
        command = Section(usage, "")
        about, _, rest = said(martlet, *command.words.split(), "--help").partition("\nflags:\n")
        command.text = about.partition("\n\n")[2]
        shared = rest.partition("the same as for the server:")[2]
        command.takes_all = "all of its flags" in shared
        command.flags = flags_in(rest) + [
            known[name] for name in (known if command.takes_all else re.findall(r"--(\S+)", shared))]
        program.commands.append(command)
    if not program.about or not program.commands or not all(group.flags for group in groups):
        sys.exit("manual.py: cannot parse the output of martlet --help")
    return program


def plain(text: str) -> str:
    """Text for a man page, in which no letter is a request."""
    text = text.replace("\\", "\\e").replace("-", "\\-").replace("'", "\\(aq").replace("`", "\\(ga")
    return re.sub(r"^\.", r"\\&.", text, flags=re.MULTILINE)


def plugin_page(program: Program) -> str:
    """Of `kubectl martlet`, whose help is the head of its source."""
    text = (Path(__file__).parents[1] / "Deploy/kubectl-martlet").read_text().split('"""')[1]
    summary, _, rest = text.partition("\n\n")
    return short_page(program, "kubectl-martlet", summary, rest)


def short_page(program: Program, name: str, summary: str, rest: str) -> str:
    """A man page that consists of a help text."""
    return "".join([
        f'.TH {plain(name.upper())} 1 "" "Martlet {program.version}" "User Commands"\n',
        f".SH NAME\n{plain(name)} \\- {plain(summary[0].lower() + summary[1:].rstrip('.'))}\n",
        f".SH DESCRIPTION\n.nf\n{plain(rest.rstrip())}\n.fi\n",
        ".SH SEE ALSO\n.BR martlet (1)\n"])


def man_page(program: Program) -> str:
    def entry(flag: Flag) -> str:
        value = f" \\fI{plain(flag.value)}\\fR" if flag.value else ""
        default = f" (default {plain(flag.default)})" if flag.default else ""
        short = f"\\fB\\-{flag.short}\\fR, " if flag.short else ""
        return f".TP\n{short}\\fB\\-\\-{plain(flag.name)}\\fR{value}{default}\n{plain(flag.help)}\n"

    def section(title: str, part: Section) -> str:
        text = plain(part.text) + "\n" if part.text else ""
        return f".SS {plain(title)}\n{text}" + (
            "It takes all flags of the server.\n" if part.takes_all else "".join(map(entry, part.flags)))

    return "".join([
        f'.TH MARTLET 1 "" "Martlet {program.version}" "User Commands"\n',
        ".SH NAME\nmartlet \\- etcd\\-compatible distributed key\\-value store\n",
        ".SH SYNOPSIS\n.B martlet\n.RI [ flags ]\n",
        *(f".br\n\\fBmartlet {command.words}\\fR{plain(command.title[len(command.words):])} [\\fIflags\\fR]\n"
          for command in program.commands),
        ".SH DESCRIPTION\n", ".PP\n".join(f"{plain(part)}\n" for part in program.about),
        ".SH OPTIONS\n", *(section(group.title, group) for group in program.groups),
        ".SH COMMANDS\n", *(section(f"martlet {command.title}", command) for command in program.commands),
        FILES])


def bash_completion(program: Program) -> str:
    def names(flags: list[Flag], *takes: str) -> list[str]:
        chosen = [flag for flag in flags if not takes or flag.takes in takes]
        return sorted({f"--{flag.name}" for flag in chosen} | {f"-{flag.short}" for flag in chosen if flag.short})

    every = program.flags + [flag for command in program.commands for flag in command.flags]
    cases = "".join(
        f"        '{command.words} '*) flags='{' '.join(names(command.flags))}' ;;\n" for command in program.commands)
    cases += "".join(
        f"        '{first} ') next='{' '.join(rest)}' ;;\n" for first, rest in program.words.items() if rest)
    return f"""\
# Completion for martlet, made from its --help.
_martlet() {{
    local cur prev words cword split before flags next=
    _init_completion -s || return
    case $prev in
        {" | ".join(names(every, "folder"))}) _filedir -d; return ;;
        {" | ".join(names(every, "file"))}) _filedir; return ;;
        {" | ".join(names(every, "text"))}) return ;;
    esac
    before="${{words[*]:1:cword-1}} "
    case $before in
{cases}        ' ') next='{" ".join(program.words)}' ;;&
        *) flags='{" ".join(names(program.flags))}' ;;
    esac
    if [[ $cur == -* ]]; then
        mapfile -t COMPREPLY < <(compgen -W "$flags --help" -- "$cur")
    elif [[ $next ]]; then
        mapfile -t COMPREPLY < <(compgen -W "$next" -- "$cur")
    else
        _filedir
    fi
}}
complete -F _martlet martlet
"""


def zsh_completion(program: Program) -> str:
    def spec(flag: Flag) -> str:
        about = re.sub(r"([\[\]:\\])", r"\\\1", flag.help).replace("'", "'\\''")
        end = {"nothing": "", "folder": ":folder:_files -/", "file": ":file:_files", "text": f":{flag.value}: "}
        names = [f"--{flag.name}{'=' if flag.value else ''}"] + [f"-{flag.short}"] * bool(flag.short)
        return "        " + " ".join(f"'{name}[{about}]{end[flag.takes]}'" for name in names)

    def call(flags: list[Flag], *rest: str) -> str:
        words = [*map(spec, flags), "        '--help'", *(f"        '{word}'" for word in rest)]
        return " \\\n".join(["_arguments", *words])

    cases = "".join(
        f"    ('{command.words} '*)\n"
        f"        shift {len(command.words.split())} words; (( CURRENT -= {len(command.words.split())} ))\n"
        f"        {call(command.flags, '*:file:_files')} ;;\n" for command in program.commands)
    cases += "".join(f"    ('{first} ') compadd {' '.join(rest)} ;;\n" for first, rest in program.words.items() if rest)
    return f"""\
#compdef martlet
# Completion for martlet, made from its --help.
case "${{words[2,CURRENT-1]}} " in
{cases}    (*) {call(program.flags, f"1:command:({' '.join(program.words)})")} ;;
esac
"""


def fish_completion(program: Program) -> str:
    def quoted(text: str) -> str:
        return "'" + text.replace("\\", "\\\\").replace("'", "\\'") + "'"

    def line(condition: str, flag: Flag) -> str:
        takes = {"nothing": "", "folder": " -x -a '(__fish_complete_directories)'", "file": " -r -F", "text": " -x"}
        names = f"-l {flag.name}" + (f" -s {flag.short}" if flag.short else "")
        return f"complete -c martlet -n {quoted(condition)} {names}{takes[flag.takes]} -d {quoted(flag.help)}\n"

    lines = ["# Completion for martlet, made from its --help.\n"]
    lines += [f"complete -c martlet -f -n __fish_use_subcommand -a {first} -d {quoted(', '.join(rest))}\n"
              for first, rest in program.words.items() if rest]
    lines += [line(f"not __fish_seen_subcommand_from {' '.join(program.words)}", flag) for flag in program.flags]
    for command in program.commands:
        *before, last = command.words.split()
        seen = [f"__fish_seen_subcommand_from {word}" for word in before]
        first = "; and ".join([*seen, f"not __fish_seen_subcommand_from {last}"])
        condition = first if seen else "__fish_use_subcommand"
        lines.append(f"complete -c martlet -f -n {quoted(condition)} -a {last} -d {quoted(command.summary)}\n")
        inside = "; and ".join([*seen, f"__fish_seen_subcommand_from {last}"])
        lines += [line(inside, flag) for flag in command.flags]
    return "".join(lines)


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    program, folder = read(sys.argv[1]), Path(sys.argv[2])
    testbed = short_page(program, "martlet-testbed", "Test etcd clients under faults.",
                         said(str(Path(sys.argv[1]).with_name("martlet-testbed")), "--help"))
    lab = short_page(program, "martlet-lab", "Run failover experiments.",
                     said(str(Path(sys.argv[1]).with_name("martlet-lab")), "--help"))
    for name, text in {"martlet.1": man_page(program), "kubectl-martlet.1": plugin_page(program),
                       "martlet-testbed.1": testbed, "martlet-lab.1": lab,
                       "bash/martlet": bash_completion(program), "zsh/_martlet": zsh_completion(program),
                       "fish/martlet.fish": fish_completion(program)}.items():
        (folder / name).parent.mkdir(exist_ok=True)
        (folder / name).write_text(text)


if __name__ == "__main__":
    main()
