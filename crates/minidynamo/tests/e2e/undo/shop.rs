//! `undo` by attribute and `bulk` against a model of a shop that goes on selling.
//!
//! Clients write the same items in transactions. Responses get lost, and routers and the command are
//! killed. The seed fixes the clients' writes, and after how many responses the faults come.

use std::sync::atomic::{AtomicBool, Ordering};

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::*;

const SEED: u64 = 1;
const PRODUCTS: usize = 1500;
/// The clients count in steps of this size, and `bulk` in steps of 1.
const CLIENT_STEP: i64 = 1000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Product {
    price: i64,
    stock: i64,
    count: i64,
}

struct Shop {
    cluster: Cluster,
    /// Its router is never killed, so the model knows each outcome.
    client: Client,
    lossy: Lossy,
    dice: StdRng,
    /// The products as they should be, without the writes of `bulk`.
    model: Vec<Product>,
}

fn number(value: i64) -> Value {
    json!({ "N": value.to_string() })
}

async fn put_all(client: &Client, products: &[Product]) {
    let put = async |(id, product): (usize, &Product)| {
        let mut item = key(id);
        item["price"] = number(product.price);
        item["stock"] = number(product.stock);
        item["n"] = number(product.count);
        call(client, "PutItem", json!({ "Item": item })).await;
    };
    stream::iter(products.iter().enumerate())
        .for_each_concurrent(16, put)
        .await;
}

async fn stored(client: &Client) -> Vec<Product> {
    let page = call(client, "Scan", json!({ "ConsistentRead": true })).await;
    let field = |item: &Value, name: &str| item[name]["N"].as_str().unwrap().parse().unwrap();
    let product = |item| Product {
        price: field(item, "price"),
        stock: field(item, "stock"),
        count: field(item, "n"),
    };
    let items = page["Items"].as_array().unwrap().iter();
    let by_id: BTreeMap<_, _> = items.map(|it| (field(it, "id"), product(it))).collect();
    by_id.into_values().collect()
}

/// Moves stock between two products in a transaction. Some also get a price, or are counted.
async fn trade(client: &Client, model: &mut [Product], dice: &mut StdRng) {
    let seller = dice.random_range(0..PRODUCTS);
    let buyer = (seller + dice.random_range(1..PRODUCTS)) % PRODUCTS;
    let update = |id, expression: &str, values: Value| {
        json!({ "Update": {
            "TableName": "orders", "Key": key(id),
            "UpdateExpression": expression, "ExpressionAttributeValues": values,
        }})
    };
    let mut values = json!({ ":moved": number(-1) });
    let expression = match seller % 8 {
        0 => {
            model[seller].price += 1000;
            values[":v"] = number(model[seller].price);
            "ADD stock :moved SET price = :v"
        }
        1 => {
            model[seller].count += CLIENT_STEP;
            values[":v"] = number(CLIENT_STEP);
            "ADD stock :moved, n :v"
        }
        _ => "ADD stock :moved",
    };
    model[seller].stock -= 1;
    model[buyer].stock += 1;
    let bought = update(buyer, "ADD stock :moved", json!({ ":moved": number(1) }));
    let request = json!({
        "TransactItems": [update(seller, expression, values), bought],
        "ClientRequestToken": format!("{:032x}", dice.random::<u128>()),
    });
    call(client, "TransactWriteItems", request).await;
}

impl Shop {
    async fn open() -> Self {
        let cluster = start().await;
        let routers = cluster.router_addresses();
        let client = Client::connect(&routers[2..]).unwrap();
        let product = |id: i64| Product {
            price: id + 1,
            stock: 100,
            count: 0,
        };
        let model: Vec<_> = (0..).map(product).take(PRODUCTS).collect();
        create_table(&client).await;
        put_all(&client, &model).await;
        Self {
            lossy: Lossy::start(&routers[..2], SEED).await,
            dice: StdRng::seed_from_u64(SEED),
            cluster,
            client,
            model,
        }
    }

    /// Runs a command beside the clients, and kills it this often. Returns its last result.
    async fn run_with_kills(&mut self, first: &[&str], kills: u32) -> Value {
        let is_over = AtomicBool::new(false);
        let mut dice_of_clients = StdRng::seed_from_u64(self.dice.random());
        let clients = async {
            while !is_over.load(Ordering::Relaxed) {
                trade(&self.client, &mut self.model, &mut dice_of_clients).await;
            }
        };
        let command = async {
            let mut arguments: Vec<_> = first.iter().map(|it| (*it).to_owned()).collect();
            for kill in 1.. {
                let words = arguments
                    .iter()
                    .map(String::as_str)
                    .chain(["--yes", "--rate=300"]);
                let mut child = spawn(
                    &self.cluster.directory,
                    &self.lossy.addresses,
                    &words.collect::<Vec<_>>(),
                );
                if kill % 10 == 5 {
                    self.lossy.after(10).await;
                    self.cluster.routers[self.dice.random_range(0..2)].kill();
                }
                tokio::select! {
                    () = self.lossy.after(self.dice.random_range(5..25)), if kill <= kills => {}
                    ended = timeout(WITHIN, child.wait()) => drop(ended.unwrap()),
                }
                child.kill().await.unwrap();
                let output = child.wait_with_output().await.unwrap();
                self.cluster.start_all().await;
                if let Some(code) = output.status.code() {
                    assert!(matches!(code, 0 | 4), "{output:?}");
                    assert!(kill > kills, "it has ended after {kill} kills");
                    is_over.store(true, Ordering::Relaxed);
                    return serde_json::from_slice(&output.stdout).unwrap();
                }
                // The statement itself would begin anew if the kill came after its end.
                let remarks =
                    serde_json::Deserializer::from_slice(&output.stderr).into_iter::<Value>();
                if let Some(plan) = remarks
                    .flatten()
                    .find_map(|it| Some(it["plan"].as_str()?.to_owned()))
                {
                    arguments = vec!["bulk".to_owned(), "--continue".to_owned(), plan];
                }
            }
            unreachable!()
        };
        tokio::join!(command, clients).0
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_bad_price_goes_and_every_good_write_stays() {
    let mut shop = Shop::open().await;
    let from = begin_history(&shop.cluster).await;
    let spoilt: Vec<_> = shop
        .model
        .iter()
        .map(|it| Product { price: 0, ..*it })
        .collect();
    put_all(&shop.client, &spoilt).await;
    for _ in 0..100 {
        trade(&shop.client, &mut shop.model, &mut shop.dice).await;
    }
    let changes = [
        "changes",
        "orders",
        "--from",
        &from,
        "--until=now",
        "--new=price = 0",
        "--file=bad.jsonl",
    ];
    finish(
        spawn(&shop.cluster.directory, &shop.lossy.addresses, &changes),
        0,
    )
    .await;

    let result = shop
        .run_with_kills(&["undo", "orders", "bad.jsonl", "--attribute=price"], 20)
        .await;
    assert_eq!(stored(&shop.client).await, shop.model);
    for id in ids_in(&shop.cluster.directory, &result["conflicts_file"]) {
        assert!(
            shop.model[id].price > 1000,
            "no client has priced item {id}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn after_fifty_kills_each_item_is_raised_once_or_named() {
    let mut shop = Shop::open().await;
    let result = shop
        .run_with_kills(&["bulk", "UPDATE orders SET n = n + 1"], 50)
        .await;
    let written = ids_in(&shop.cluster.directory, &result["file"]);
    let conflicts = ids_in(&shop.cluster.directory, &result["conflicts_file"]);
    assert_eq!(result["uncertain"], 0);
    for (id, found) in stored(&shop.client).await.into_iter().enumerate() {
        let mut expected = shop.model[id];
        assert_ne!(written.contains(&id), conflicts.contains(&id), "item {id}");
        assert!(
            written.contains(&id) || expected.count > 0,
            "no client has counted item {id}"
        );
        expected.count += i64::from(written.contains(&id));
        assert_eq!(found, expected, "item {id}");
    }
}
