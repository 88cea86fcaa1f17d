//! Plays a case. Each line of its file is a step, and `#` begins a comment.
//!
//! | step | what it does |
//! |---|---|
//! | `play FILE` | plays the steps of another file |
//! | `members 1 3`, `servers 1 3` | starts these machines' ZooKeeper members or servers together, and waits until they serve |
//! | `kill 1`, `off 1` | kills a machine's server, or its server and its member |
//! | `erase 1` | kills a machine's member, and deletes its data |
//! | `lose 1` | puts an empty machine with a new address in its place. Only its member keeps the address |
//! | `return 1`, `retire 1` | starts the server of the machine that was lost there, and kills it again |
//! | `keys first,second 1 3` | gives these machines a file with these backup keys |
//! | `unmount`, `mount` | puts an empty directory in the place of the backup store, and the store back |
//! | `ask 3` | sends the next commands to this machine |
//! | `note NAME time`, `note NAME cluster` | remembers the time, or the cluster's id |
//! | `write TABLE BATCH` | writes a batch of items |
//! | `writer TABLE BATCH`, `stop BATCH` | writes a batch beside the steps between these two |
//! | `has TABLE BATCH…` | checks that the table has exactly the items of these batches |
//! | `triggers 1` | checks the number of triggers |
//! | `stored TABLE` | waits until the backup store has the table with all its writes |
//! | `catalogue TEXT` | waits until a catalogue in the store has this text |
//! | `call OPERATION JSON` | sends a request of DynamoDB's protocol |
//! | `ok COMMAND`, `refused COMMAND` | runs `minidynamo COMMAND`, which must succeed or fail. It is repeated only if it could not reach ZooKeeper |
//! | `until ok COMMAND`, `until refused COMMAND` | repeats it until it ends like that, with the expected output |
//! | `begin COMMAND`, `interrupt` | starts a command, and kills it |
//!
//! The output of a step must have the text of each indented line below it, or lack it if the line
//! begins with `not:`. In all lines, `{NAME}` stands for a note. `{first}` is that key's id, `{node1}`
//! the address of that machine's data node, and `{lost1}` that of the node that was lost there.

use std::collections::HashMap;
use std::fs;
use std::process::Stdio;
use std::time::{Duration, Instant, SystemTime};

use chrono::{DateTime, Utc};
use serde_json::Value;
use tokio::process::{Child, Command};

use super::items::{self, Items, Writer};
use super::site::{KEYS, Machine, Site};
use crate::support::{Cli, Http, Kv, Process, binary, crate_folder, eventually};

/// After ZooKeeper has lost data, the catalogue waits for a minute.
pub(super) const WITHIN: Duration = Duration::from_mins(3);
/// The pause between two runs of a command, each of which starts a process.
const RETRY_AFTER: Duration = Duration::from_millis(250);
/// A server says this after a member was silent for 0.8 s, as on a busy machine, until it has
/// reconnected.
const NO_ZOOKEEPER: &str = "ZooKeeper can't be reached";

struct Step {
    /// The file and the line's number.
    place: String,
    line: String,
    expected: Vec<String>,
}

fn read_steps(file: &str) -> Vec<Step> {
    let path = crate_folder().join(format!("tests/e2e/pairs/cases/{file}.txt"));
    let mut steps: Vec<Step> = Vec::new();
    for (index, line) in fs::read_to_string(path).unwrap().lines().enumerate() {
        if let Some(text) = line.strip_prefix("    ") {
            steps.last_mut().unwrap().expected.push(text.to_owned());
        } else if let Some(other) = line.strip_prefix("play ") {
            steps.extend(read_steps(other));
        } else if !line.is_empty() && !line.starts_with('#') {
            steps.push(Step {
                place: format!("{file}.txt:{}", index + 1),
                line: line.to_owned(),
                expected: Vec::new(),
            });
        }
    }
    steps
}

/// Plays the case with this name in the folder `cases`.
pub(super) async fn play(case: &str) {
    let steps = read_steps(case);
    let mut day = Day::new(Site::new().await);
    let begun = Instant::now();
    for step in steps {
        let line = day.fill(&step.line);
        eprintln!("[{:.1?}] {}: {line}", begun.elapsed(), step.place);
        let expected: Vec<_> = step.expected.iter().map(|it| day.fill(it)).collect();
        let words: Vec<_> = line.split(' ').collect();
        let output = day.step(&words, &expected).await;
        eprint!("{output}");
        check_output(&output, &expected).unwrap();
    }
}

fn check_output(output: &str, expected: &[String]) -> Result<(), String> {
    let is_met = |line: &&String| match line.strip_prefix("not: ") {
        Some(text) => !output.contains(text),
        None => output.contains(*line),
    };
    match expected.iter().find(|it| !is_met(it)) {
        Some(line) => Err(format!("expected `{line}` in:\n{output}")),
        None => Ok(()),
    }
}

/// The index of a machine. Cases count from 1.
fn index(number: &str) -> usize {
    number.parse::<usize>().unwrap() - 1
}

fn indices(numbers: &[&str]) -> Vec<usize> {
    numbers.iter().map(|it| index(it)).collect()
}

fn moment(time: DateTime<Utc>) -> String {
    time.format("%FT%T%.3fZ").to_string()
}

/// The state of a case while it is played.
struct Day {
    begun_command: Option<Child>,
    writers: HashMap<String, Writer>,
    /// By the index that they had.
    lost: HashMap<usize, Machine>,
    site: Site,
    /// The index of the machine that gets the commands.
    asked: usize,
    notes: HashMap<String, String>,
    batches: HashMap<String, Items>,
}

impl Day {
    fn new(site: Site) -> Self {
        Self {
            begun_command: None,
            writers: HashMap::new(),
            lost: HashMap::new(),
            asked: 0,
            notes: KEYS.map(|it| (it.to_owned(), site.key_id(it))).into(),
            batches: HashMap::new(),
            site,
        }
    }

    fn fill(&self, line: &str) -> String {
        let mut line = line.to_owned();
        for (name, value) in &self.notes {
            line = line.replace(&format!("{{{name}}}"), value);
        }
        for (index, machine) in self.site.machines.iter().enumerate() {
            line = line.replace(&format!("{{node{}}}", index + 1), &machine.node);
        }
        for (index, machine) in &self.lost {
            line = line.replace(&format!("{{lost{}}}", index + 1), &machine.node);
        }
        line
    }

    fn machine(&self) -> &Machine {
        &self.site.machines[self.asked]
    }

    fn lost_server(&mut self, number: &str) -> &mut Process {
        &mut self.lost.get_mut(&index(number)).unwrap().server
    }

    fn cli(&self) -> Cli {
        Cli::new(&self.machine().router)
    }

    fn routers(&self) -> Vec<Kv> {
        let machines = self.site.machines.iter();
        machines.map(|it| Kv::new(&it.router)).collect()
    }

    /// Returns the step's output.
    async fn step(&mut self, words: &[&str], expected: &[String]) -> String {
        match words {
            ["ok" | "refused", ..] => self.once(words, expected).await,
            ["until", rest @ ..] => self.until(rest, expected).await,
            ["call", operation, request] => {
                let http = Http::of(&self.machine().server);
                let response = http.call(operation, request.parse().unwrap(), "").await;
                format!("{response}\n")
            }
            _ => {
                self.silent_step(words).await;
                String::new()
            }
        }
    }

    async fn silent_step(&mut self, words: &[&str]) {
        match *words {
            ["members", ref numbers @ ..] => {
                self.site.zookeeper.start_some(&indices(numbers)).await;
            }
            ["servers", ref numbers @ ..] => self.site.start_servers(&indices(numbers)).await,
            [verb @ ("kill" | "off" | "erase" | "lose"), ref numbers @ ..] => {
                for index in indices(numbers) {
                    self.strike(verb, index);
                }
            }
            ["keys", names, ref numbers @ ..] => {
                let names: Vec<_> = names.split(',').collect();
                for index in indices(numbers) {
                    self.site.give_keys(index, &names);
                }
            }
            ["return", number] => self.lost_server(number).start().await,
            ["retire", number] => self.lost_server(number).kill(),
            ["unmount"] => self.site.unmount_store(),
            ["mount"] => self.site.mount_store(),
            ["ask", number] => self.asked = index(number),
            ["note", name, "time"] => {
                self.notes
                    .insert(name.to_owned(), moment(SystemTime::now().into()));
            }
            ["note", name, "cluster"] => {
                let status = self.json(&["status"]).await.unwrap();
                let id = status["cluster_id"].as_str().unwrap();
                self.notes.insert(name.to_owned(), id.to_owned());
            }
            ["write", table, batch] => {
                let items = items::write(&self.routers(), table, batch).await;
                self.batches.insert(batch.to_owned(), items);
            }
            ["writer", table, batch] => {
                let writer = Writer::start(self.routers(), table.to_owned(), batch.to_owned());
                self.writers.insert(batch.to_owned(), writer);
            }
            ["stop", batch] => {
                let items = self.writers.remove(batch).unwrap().stop().await;
                self.batches.insert(batch.to_owned(), items);
            }
            ["has", table, ref batches @ ..] => {
                let wanted = batches.iter().flat_map(|it| self.batches[*it].clone());
                items::assert_has(&self.cli(), table, &wanted.collect()).await;
            }
            ["triggers", count] => {
                let listed = self.once(&["ok", "trigger", "list"], &[]).await;
                assert_eq!(
                    listed.matches("ship").count().to_string(),
                    count,
                    "{listed}"
                );
            }
            ["stored", table] => self.await_stored(table).await,
            ["catalogue", text] => self.await_catalogue(text).await,
            ["begin", ref command @ ..] => {
                let mut process = Command::new(binary());
                process
                    .args(["--router", &self.machine().router])
                    .args(command);
                process.env_clear().stdin(Stdio::null()).kill_on_drop(true);
                self.begun_command = Some(process.spawn().unwrap());
            }
            ["interrupt"] => self.begun_command.take().unwrap().kill().await.unwrap(),
            _ => panic!("no such step: {words:?}"),
        }
    }

    fn strike(&mut self, verb: &str, index: usize) {
        match verb {
            "kill" => self.site.machines[index].server.kill(),
            "off" => self.site.switch_off(index),
            "erase" => self.site.zookeeper.erase(index),
            _ => drop(self.lost.insert(index, self.site.replace(index))),
        }
    }

    /// The first word says how the command must end.
    async fn run(&self, words: &[&str], expected: &[String]) -> Result<String, String> {
        let output = self.cli().run(&words[1..]).await;
        let text = output.stdout + &output.stderr;
        if (output.code == 0) != (words[0] == "ok") {
            return Err(format!("the exit code is {}:\n{text}", output.code));
        }
        check_output(&text, expected)?;
        Ok(text)
    }

    /// The first run that reaches ZooKeeper must end as expected.
    async fn once(&self, words: &[&str], expected: &[String]) -> String {
        eventually(&words.join(" "), WITHIN, || async {
            let result = self.run(words, expected).await;
            if let Err(failure) = &result {
                assert!(failure.contains(NO_ZOOKEEPER), "{failure}");
                tokio::time::sleep(RETRY_AFTER).await;
            }
            result
        })
        .await
    }

    async fn until(&self, words: &[&str], expected: &[String]) -> String {
        eventually(&words.join(" "), WITHIN, || async {
            let result = self.run(words, expected).await;
            if result.is_err() {
                tokio::time::sleep(RETRY_AFTER).await;
            }
            result
        })
        .await
    }

    async fn json(&self, command: &[&str]) -> Result<Value, String> {
        let output = self
            .cli()
            .run(&[command, &["--output", "json"]].concat())
            .await;
        let document = output.stdout.parse().ok().filter(|_| output.code == 0);
        document.ok_or(output.stderr)
    }

    /// An idle table's changes would wait for a minute, but `changes` has them stored at once.
    async fn await_stored(&self, table: &str) {
        eventually(&format!("the history of {table}"), WITHIN, || async {
            let listing = self.json(&["backup", "list", "--table", table]).await?;
            let mut backups = listing["backups"].as_array().unwrap().iter();
            let history = backups.find(|it| it["status"] == "on");
            let end = history.and_then(|it| it["window"]["latest_millis"].as_i64());
            let end = end.ok_or_else(|| listing.to_string())?;
            let from = moment(DateTime::from_timestamp_millis(end).unwrap());
            self.run(
                &["ok", "changes", table, "--from", &from, "--until", "now"],
                &[],
            )
            .await
        })
        .await;
        self.await_catalogue(&format!("\"{table}\"")).await;
    }

    async fn await_catalogue(&self, text: &str) {
        eventually(&format!("a catalogue with {text}"), WITHIN, || async {
            let clusters = fs::read_dir(self.site.store()).unwrap();
            let files = clusters.map(|it| it.unwrap().path().join("catalogue.json"));
            let all: String = files.filter_map(|it| fs::read_to_string(it).ok()).collect();
            all.contains(text).then_some(()).ok_or(all)
        })
        .await;
    }
}
