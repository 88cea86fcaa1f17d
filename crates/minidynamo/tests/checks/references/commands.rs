//! The page of commands, from clap's definitions.

use std::fmt::Write as _;

use clap::{Arg, Command, CommandFactory};
use minidynamo::cli::Cli;
use minidynamo::cli::groups::GROUPS;

use super::{check_page, markdown, row};

const PROCESSES: [&str; 5] = ["server", "router", "datanode", "dev", "local"];
const HEAD: &str = "| argument | meaning |\n|---|---|\n";

/// An argument's help as sentences.
pub(super) fn help(arg: &Arg) -> String {
    let help = arg.get_long_help().or(arg.get_help()).unwrap().to_string();
    let help = help.replace(" [default:", ". Default:").replace('\n', " ");
    format!("{}.", help.trim_end_matches([']', '.']))
}

fn argument_row(arg: &Arg) -> String {
    let mut text = help(arg);
    let values = arg.get_possible_values().into_iter();
    let values: Vec<_> = values
        .map(|value| match value.get_help() {
            Some(help) => format!("`{}` ({help})", value.get_name()),
            None => format!("`{}`", value.get_name()),
        })
        .collect();
    if !values.is_empty() && !arg.is_hide_possible_values_set() {
        write!(text, " Values: {}.", values.join(", ")).unwrap();
    }
    let shows_default = arg.get_action().takes_values() && !arg.is_hide_default_value_set();
    if let Some(default) = arg.get_default_values().first().filter(|_| shows_default) {
        write!(text, " Default: `{}`.", default.display()).unwrap();
    }
    if let Some(variable) = arg.get_env().filter(|_| !arg.is_hide_env_set()) {
        write!(text, " Variable: `{}`.", variable.display()).unwrap();
    }
    let short = arg.get_long().and(arg.get_short());
    let short = short.map_or_default(|it| format!("`-{it}`, "));
    row(&[&format!("{short}`{arg}`"), &text])
}

fn arguments(command: &Command) -> impl Iterator<Item = &Arg> {
    let all = command.get_arguments();
    all.filter(|it| !it.is_hide_set() && it.get_id() != "help")
}

fn subcommands(command: &Command) -> impl Iterator<Item = &Command> {
    command.get_subcommands()
}

/// The examples and notes below the options.
fn notes(command: &Command) -> String {
    let text = command.get_after_long_help().or(command.get_after_help());
    let text = text.map_or_default(ToString::to_string);
    let paragraph = |text: &str| match text.strip_prefix("Examples:") {
        Some(lines) => format!(
            "Examples:\n\n```text{}\n```\n\n",
            lines.replace("\n  ", "\n")
        ),
        None => markdown(text) + "\n\n",
    };
    text.split_terminator("\n\n").map(paragraph).collect()
}

/// A command and its subcommands, without the rows that are `global` or `shared`.
fn section(command: &Command, global: &str, shared: &str) -> String {
    let (_, name) = command.get_bin_name().unwrap().split_once(' ').unwrap();
    let level = if name.contains(' ') { "###" } else { "##" };
    let about = command.get_long_about().or(command.get_about()).unwrap();
    let about = markdown(about.to_string().trim_end_matches('.'));
    let usage = command.clone().render_usage();
    let mut text = format!("{level} {name}\n\n{about}.\n\n```text\n{usage}\n```\n\n");
    let (mut own, mut others) = (String::new(), Vec::new());
    for arg in arguments(command) {
        let row = argument_row(arg);
        if shared.contains(&row) {
            others.push(format!("`--{}`", arg.get_long().unwrap()));
        } else if !global.contains(&row) {
            own += &row;
        }
    }
    if !own.is_empty() {
        writeln!(text, "{HEAD}{own}").unwrap();
    }
    if !others.is_empty() {
        let link = "[shared options](#options-that-processes-share)";
        writeln!(text, "It takes these {link}: {}.\n", others.join(", ")).unwrap();
    }
    text += &notes(command);
    text.extend(subcommands(command).map(|it| section(it, global, shared)));
    text
}

/// A row for each command. The first one of a group names the task.
fn list(cli: &Command) -> String {
    let mut rows = String::new();
    for group in GROUPS {
        let mut task = group.task;
        for name in group.commands {
            let about = cli.find_subcommand(name).unwrap().get_about().unwrap();
            writeln!(rows, "| {task} | [`{name}`](#{name}) | {about} |").unwrap();
            task = "";
        }
    }
    rows
}

#[test]
fn the_page_of_commands_is_current() {
    let mut cli = Cli::command().disable_help_subcommand(true);
    cli.build();
    let global = arguments(&cli).filter(|it| it.is_global_set());
    let global: String = global.map(argument_row).collect();
    let processes = PROCESSES.map(|name| cli.find_subcommand(name).unwrap());
    let rows = processes.into_iter().flat_map(arguments).map(argument_row);
    let mut rows: Vec<_> = rows.filter(|row| !global.contains(row)).collect();
    rows.sort();
    let repeated = rows.chunk_by(PartialEq::eq).filter_map(|it| it.get(1));
    let shared: String = repeated.cloned().collect();
    let list = list(&cli);
    let sections: String = subcommands(&cli)
        .map(|it| section(it, &global, &shared))
        .collect();
    let body = format!(
        "`minidynamo COMMAND --help` prints the same, and `minidynamo --version` prints the \
         version. [Errors](errors.md) lists the exit codes.\n\n\
         | task | command | what it does |\n|---|---|---|\n{list}\n\
         ## Options for commands that talk to a cluster\n\n{HEAD}{global}\n{sections}\
         ## Options that processes share\n\n\
         Most of these are also [settings](settings.md) of the configuration file.\n\n{HEAD}{shared}"
    );
    check_page("commands.md", "Commands", "the commands' help texts", &body);
}
