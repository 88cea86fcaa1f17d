//! The commands by task, as `--help` lists them.

use std::fmt::Write as _;

use clap::Command;

/// The commands for one task.
#[derive(Debug)]
pub struct Group {
    pub task: &'static str,
    pub commands: &'static [&'static str],
}

/// Each command is in exactly one group.
pub const GROUPS: &[Group] = &[
    Group {
        task: "Run a server",
        commands: &["dev", "local", "server", "router", "datanode"],
    },
    Group {
        task: "Manage tables",
        commands: &[
            "create-table",
            "update-table",
            "delete-table",
            "list-tables",
            "describe-table",
        ],
    },
    Group {
        task: "Read and write items",
        commands: &[
            "sql",
            "put",
            "get",
            "delete",
            "scan",
            "search",
            "bulk",
            "transact-put",
            "transact-write",
            "transact-get",
        ],
    },
    Group {
        task: "Move data in and out",
        commands: &["export", "import", "sync", "trigger", "migrate"],
    },
    Group {
        task: "Back up and undo",
        commands: &["backup", "restore", "changes", "undo", "apply"],
    },
    Group {
        task: "Protect data",
        commands: &["certs", "key", "erase-deleted"],
    },
    Group {
        task: "Inspect a cluster",
        commands: &["status", "top", "list-nodes", "report", "bench"],
    },
    Group {
        task: "Maintain a cluster",
        commands: &[
            "ok-to-stop",
            "stop-now",
            "drain-node",
            "move-replica",
            "split-shard",
        ],
    },
    Group {
        task: "Repair a cluster",
        commands: &["forget-node", "free-name", "recover-shard", "transaction"],
    },
    Group {
        task: "Set up your shell",
        commands: &["completions", "man-pages"],
    },
];

/// Makes the help list the groups. The parser has only one heading for commands, so this hides its
/// own list. Completions and man pages therefore need the definition without this change.
pub(super) fn in_help(cli: Command) -> Command {
    let groups = render(&cli);
    let placeholder = cli.get_styles().get_placeholder();
    let template = format!(
        "{{about-with-newline}}\n\
         {{usage-heading}} {{usage}} {placeholder}<COMMAND>{placeholder:#}\n\n\
         {groups}{{all-args}}{{after-help}}"
    );
    cli.help_template(template)
        .mut_subcommands(|command| command.hide(true))
}

/// A paragraph for each group, in the parser's styles.
fn render(cli: &Command) -> String {
    let header = cli.get_styles().get_header();
    let literal = cli.get_styles().get_literal();
    let lengths = cli.get_subcommands().map(|it| it.get_name().len());
    let width = lengths.max().unwrap_or_default();
    let mut text = String::new();
    // Writing to a string can't fail.
    for Group { task, commands } in GROUPS {
        _ = writeln!(text, "{header}{task}:{header:#}");
        for name in *commands {
            let about = cli.find_subcommand(name).and_then(Command::get_about);
            let about = about.map_or_default(ToString::to_string);
            _ = writeln!(text, "  {literal}{name:width$}{literal:#}  {about}");
        }
        text.push('\n');
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::Cli;

    #[test]
    fn each_command_is_in_exactly_one_group() {
        let cli = Cli::definition();
        let mut defined: Vec<&str> = cli.get_subcommands().map(Command::get_name).collect();
        let mut grouped: Vec<&str> = GROUPS.iter().flat_map(|it| it.commands).copied().collect();
        defined.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, defined, "GROUPS must name each command once");
    }

    #[test]
    fn the_help_lists_each_command_once_below_its_task() {
        let cli = Cli::definition();
        for word in ["--help", "-h", "help"] {
            let help = Cli::read(["minidynamo", word]).unwrap_err().to_string();
            let mut paragraphs = help.split("\n\n").skip(1);
            let usage = paragraphs.next();
            assert_eq!(usage, Some("Usage: minidynamo [OPTIONS] <COMMAND>"));
            for group in GROUPS {
                let (heading, lines) = paragraphs.next().unwrap().split_once(":\n").unwrap();
                assert_eq!(heading, group.task);
                assert_eq!(lines.lines().count(), group.commands.len(), "{lines}");
                for (line, name) in lines.lines().zip(group.commands) {
                    let about = cli.find_subcommand(name).unwrap().get_about().unwrap();
                    assert!(line.starts_with(&format!("  {name} ")), "{line}");
                    assert!(line.ends_with(&about.to_string()), "{line}");
                }
            }
            assert!(paragraphs.next().unwrap().starts_with("Options:"), "{help}");
            assert!(help.contains("\nOptions for commands that talk to a cluster:\n"));
            assert!(help.contains("\nExamples:\n"), "{help}");
        }
    }

    #[test]
    fn a_command_keeps_its_own_list_of_commands() {
        let help = Cli::read(["minidynamo", "backup", "--help"]).unwrap_err();
        assert!(help.to_string().contains("\nCommands:\n"), "{help}");
    }
}
