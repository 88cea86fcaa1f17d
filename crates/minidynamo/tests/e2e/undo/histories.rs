//! Seeded histories of `bulk`, `undo` and `apply` against a model, beside a client that writes the same items.
//!
//! Runs are killed, reversed, rehearsed on a clone, and given overlapping sets of exports. After
//! each run that ends, the model accepts a wrong item only if the run has named it, and has exited
//! with 4. Many batches lose their responses. The server is `dev` with one node, whose directory is
//! quick to clone.

use std::io::Write as _;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};

use flate2::write::GzEncoder;
use model::job::ExportOptions;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use transfer::s3::{DataFile, SUMMARY};

use super::*;
use crate::support::{Process, free_port};

const SEED: u64 = 1;
const PRODUCTS: usize = 60;
/// Exports also insert and delete the products from this id on, so the client leaves them alone.
const FIRST_TRANSIENT: usize = 40;
const EXPORTS: usize = 3;
/// The client's prices are above all others.
const CLIENT_PRICE: u32 = 1000;

const SPOIL: [&str; 3] = ["bulk", "UPDATE orders SET price = 0", "--yes"];

/// The price of each product. `None`: there is no such product.
type Prices = Vec<Option<u32>>;

struct Market {
    server: Process,
    client: Client,
    lossy: Lossy,
    directory: Directory,
    dice: StdRng,
    good_writes: GoodWrites,
    kills: u32,
}

/// What the client has written. No run may take it back.
#[derive(Default)]
struct GoodWrites {
    stocks: BTreeMap<usize, u32>,
    prices: BTreeMap<usize, u32>,
    /// Its prices cause conflicts, so a round with them has few runs that exit with 0.
    sets_prices: bool,
}

fn product(id: usize, price: u32) -> Value {
    let mut item = key(id);
    item["price"] = json!({ "N": price.to_string() });
    item
}

/// It keeps its address when it starts again.
async fn start_server(directory: &Directory, name: &str) -> Process {
    let data = directory.path().join(name).display().to_string();
    let address = format!("127.0.0.1:{}", free_port());
    let mut server = Process::new(directory, name, ["dev", "--nodes=1", "--default-shards=2"])
        .with_variable("MINIDYNAMO_DATA_DIR", &data)
        .with_variable("MINIDYNAMO_LISTEN", &address)
        .with_variable("MINIDYNAMO_ADMIN_LISTEN", "127.0.0.1:0")
        .with_variable("MINIDYNAMO_DYNAMODB_LISTEN", "127.0.0.1:0");
    server.start().await;
    server
}

impl GoodWrites {
    async fn add(&mut self, client: &Client, dice: &mut StdRng) {
        let id = dice.random_range(0..FIRST_TRANSIENT);
        let value = CLIENT_PRICE + dice.random_range(0..1000);
        let (name, written) = if self.sets_prices && dice.random_ratio(1, 20) {
            ("price", &mut self.prices)
        } else {
            ("stock", &mut self.stocks)
        };
        written.insert(id, value);
        let update = json!({
            "Key": key(id), "UpdateExpression": format!("SET {name} = :v"),
            "ExpressionAttributeValues": { ":v": { "N": value.to_string() } },
        });
        call(client, "UpdateItem", update).await;
    }
}

impl Market {
    async fn open() -> Self {
        let directory = Directory::of_this_test();
        let server = start_server(&directory, "real").await;
        let client = Client::connect(server.addresses()).unwrap();
        create_table(&client).await;
        // A command fails at once if it loses the first response of each of its routers.
        let routers = vec![server.address().to_owned(); 4];
        Self {
            lossy: Lossy::start(&routers, SEED).await,
            server,
            client,
            directory,
            dice: StdRng::seed_from_u64(SEED),
            good_writes: GoodWrites::default(),
            kills: 0,
        }
    }

    /// Begins a round, in which all products exist.
    async fn fill(&mut self) -> Prices {
        self.good_writes = GoodWrites::default();
        let prices: Vec<_> = (0..PRODUCTS)
            .map(|_| self.dice.random_range(1..4))
            .collect();
        let put = async |id: usize| {
            let request = json!({ "Item": product(id, prices[id]) });
            call(&self.client, "PutItem", request).await;
        };
        stream::iter(0..PRODUCTS).for_each_concurrent(16, put).await;
        prices.into_iter().map(Some).collect()
    }

    async fn beside_client<T>(
        &mut self,
        command: &[&str],
        wait: impl AsyncFnOnce(Child, &Lossy) -> T,
    ) -> T {
        let is_over = AtomicBool::new(false);
        let mut dice = StdRng::seed_from_u64(self.dice.random());
        let child = spawn(&self.directory, &self.lossy.addresses, command);
        let run = async {
            let result = wait(child, &self.lossy).await;
            is_over.store(true, Ordering::Relaxed);
            result
        };
        let client = async {
            while !is_over.load(Ordering::Relaxed) {
                self.good_writes.add(&self.client, &mut dice).await;
            }
        };
        tokio::join!(run, client).0
    }

    /// Kills a run while some of its writes are on their way.
    async fn kill(&mut self, command: &[&str]) {
        self.kills += 1;
        if self.kills.is_multiple_of(2) {
            self.kill_in_batch(command).await;
        } else {
            self.kill_slow_run(command).await;
        }
    }

    /// The run learns no outcome of its first batches.
    async fn kill_in_batch(&mut self, command: &[&str]) {
        let batches = self.lossy.batches();
        let kill = async |mut child: Child, lossy: &Lossy| {
            tokio::select! {
                () = lossy.until_more_batches(batches) => {}
                ended = timeout(WITHIN, child.wait()) => drop(ended.unwrap()),
            }
            child.kill().await.unwrap();
        };
        self.lossy.withhold_after_batch(true);
        self.beside_client(command, kill).await;
        self.lossy.withhold_after_batch(false);
    }

    /// The run finishes a few lines first.
    async fn kill_slow_run(&mut self, command: &[&str]) {
        let reads = self.dice.random_range(8..24);
        let kill = async |mut child: Child, lossy: &Lossy| {
            tokio::select! {
                () = lossy.after(reads) => {}
                ended = timeout(WITHIN, child.wait()) => drop(ended.unwrap()),
            }
            child.kill().await.unwrap();
        };
        self.beside_client(&[command, &["--rate=500"]].concat(), kill)
            .await;
    }

    /// Runs a command on a copy of the server's directory, with the same journal.
    async fn rehearse(&mut self, command: &[&str]) {
        self.server.kill();
        let name = format!("clone-{}", self.dice.random::<u32>());
        let mut copy = Command::new("cp");
        copy.args(["-R", "real", &name]);
        let copied = copy.current_dir(self.directory.path()).status().await;
        assert!(copied.unwrap().success());
        let (clone, ()) = tokio::join!(start_server(&self.directory, &name), self.server.start());
        ended(spawn(&self.directory, clone.addresses(), command)).await;
    }

    /// Lets a run end, and compares the table with the model. Returns the run's result.
    async fn run(&mut self, command: &[&str], wanted: &Prices) -> Value {
        let wait = async |child: Child, _: &Lossy| ended(child).await;
        let (code, result) = self.beside_client(command, wait).await;
        let conflicts = ids_in(&self.directory, &result["conflicts_file"]);
        let named = &conflicts | &ids_in(&self.directory, &result["held_back_file"]);
        assert_eq!(code == 0, named.is_empty(), "{command:?} {result}");

        let page = call(&self.client, "Scan", json!({ "ConsistentRead": true })).await;
        let items = page["Items"].as_array().unwrap();
        for (id, wanted) in wanted.iter().enumerate() {
            let place = format!("item {id} after {command:?} {result}");
            let item = items.iter().find(|it| it["id"] == key(id)["id"]);
            let field = |name: &str| item?[name]["N"].as_str()?.parse::<u32>().ok();
            let stock = self.good_writes.stocks.get(&id).copied();
            assert_eq!(field("stock"), stock, "{place}");
            if let Some(price) = self.good_writes.prices.get(&id) {
                assert_eq!(field("price"), Some(*price), "{place}");
                continue;
            }
            assert_eq!(field("price") != *wanted, named.contains(&id), "{place}");
            // Without a client's price, only an insert that a kill has hit is a conflict.
            assert!(!conflicts.contains(&id) || item.is_none(), "{place}");
        }
        result
    }

    /// The run after a rehearsal must name the lines, and `--ignore-journal` must write them.
    async fn run_after_rehearsal(&mut self, command: &[&str], wanted: &Prices) {
        self.rehearse(command).await;
        let result = self.run(command, wanted).await;
        assert_ne!(result["held_back"], 0);
        let result = self
            .run(&[command, &["--ignore-journal"]].concat(), wanted)
            .await;
        assert_eq!(result["held_back"], 0);
    }

    /// Takes a `bulk` back and forth. A killed run in the other direction comes between two whole ones.
    async fn reverse_runs(&mut self, sets_prices: bool) {
        let good = self.fill().await;
        let bad = vec![Some(0); PRODUCTS];
        if sets_prices {
            self.rehearse(&SPOIL).await;
        } else {
            self.kill_in_batch(&SPOIL).await;
        }
        let spoilt = self.run(&SPOIL, &bad).await;
        self.good_writes.sets_prices = sets_prices;
        let file = spoilt["file"].as_str().unwrap();
        let [undo, apply] = ["undo", "apply"].map(|verb| [verb, "orders", file, "--yes"]);

        self.run_after_rehearsal(&undo, &good).await;
        self.kill(&apply).await;
        assert_eq!(self.run(&undo, &good).await["held_back"], 0);
        self.kill(&apply).await;
        self.run(&apply, &bad).await;
        self.kill(&undo).await;
        assert_eq!(self.run(&apply, &bad).await["held_back"], 0);
    }

    /// For 0.7.0: its routers refuse batches.
    async fn use_old_routers(&mut self) {
        let good = self.fill().await;
        let batches = self.lossy.batches();
        self.lossy.make_routers_old();
        let spoilt = self.run(&SPOIL, &vec![Some(0); PRODUCTS]).await;
        let undo = ["undo", "orders", spoilt["file"].as_str().unwrap(), "--yes"];
        assert_eq!(self.run(&undo, &good).await["undone"], PRODUCTS);
        assert!(self.lossy.batches() > batches);
    }

    /// Applies longer and longer chains of exports. Each begins at a period that the table has reached.
    async fn overlap_exports(&mut self, is_rehearsed: bool) {
        let mut before = self.fill().await;
        let mut exports = Vec::new();
        let mut reached = 0;
        for period in 0..EXPORTS {
            // With so few prices, many products return to an earlier image.
            let mut next_price = |id| {
                let exists = id < FIRST_TRANSIENT || self.dice.random();
                exists.then(|| self.dice.random_range(1..4))
            };
            let after: Prices = (0..PRODUCTS).map(&mut next_price).collect();
            let folder = self.export(period, &before, &after);
            exports.push(folder.display().to_string());
            let mut command = vec!["apply", "orders", "--yes", "--all-attributes"];
            command.push("--from-table=source");
            let first = self
                .dice
                .random_range(0..=reached.min(period.saturating_sub(1)));
            command.extend(exports[first..].iter().map(String::as_str));

            if period + 1 == EXPORTS && is_rehearsed {
                self.run_after_rehearsal(&command, &after).await;
            } else if period + 1 == EXPORTS {
                self.kill(&command).await;
                self.run(&command, &after).await;
            } else if is_rehearsed == (period == 0) {
                self.kill(&command).await;
            } else if self.run(&command, &after).await["conflicts"] == 0 {
                reached = period + 1;
            }
            before = after;
        }
    }

    /// Writes an incremental export of the hour `period`. Returns its folder.
    fn export(&mut self, period: usize, before: &Prices, after: &Prices) -> PathBuf {
        let changed: Vec<_> = (0..PRODUCTS)
            .filter(|&id| before[id] != after[id])
            .collect();
        let written_at = json!({ "N": self.dice.random::<u32>().to_string() });
        let mut lines = GzEncoder::new(Vec::new(), flate2::Compression::fast());
        for &id in &changed {
            let metadata = json!({ "WriteTimestampMicros": written_at });
            let mut line = json!({ "Metadata": metadata, "Keys": key(id) });
            for (name, price) in [("OldImage", before[id]), ("NewImage", after[id])] {
                if let Some(price) = price {
                    line[name] = product(id, price);
                }
            }
            writeln!(lines, "{line}").unwrap();
        }
        let content = lines.finish().unwrap();
        let count = changed.len() as u64;
        let listed = DataFile::new(".", &ExportOptions::default(), &content, count);
        let bucket = self.directory.path();
        fs::create_dir_all(bucket.join("data")).unwrap();
        fs::write(bucket.join(&listed.data_file_s3_key), content).unwrap();
        let [from, to] = [period, period + 1].map(|it| format!("2026-03-01T{it:02}:00:00.000Z"));
        let summary = json!({
            "tableArn": "table/source", "tableId": "source", "itemCount": count,
            "outputFormat": "DYNAMODB_JSON", "exportType": "INCREMENTAL_EXPORT",
            "outputView": "NEW_AND_OLD_IMAGES", "exportFromTime": from, "exportToTime": to,
        });
        let folder = tempfile::tempdir_in(bucket).unwrap().keep();
        fs::write(
            folder.join("manifest-files.json"),
            json!(listed).to_string(),
        )
        .unwrap();
        fs::write(folder.join(SUMMARY), summary.to_string()).unwrap();
        folder
    }
}

/// The exit code, which is 0 or 4, and the result.
async fn ended(child: Child) -> (i32, Value) {
    let output = timeout(WITHIN, child.wait_with_output()).await.unwrap();
    let output = Output::from(output.unwrap());
    assert!(matches!(output.code, 0 | 4), "{output:?}");
    (output.code, serde_json::from_str(&output.stdout).unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn after_exit_code_0_no_bad_value_is_left_and_no_good_write_is_lost() {
    let mut market = Market::open().await;
    for is_second in [false, true] {
        market.reverse_runs(is_second).await;
        market.overlap_exports(is_second).await;
    }
    market.use_old_routers().await;
}
