//! Requests and the verdicts on them.
//!
//! A case is a line: the verdict, the operation and the request, with `'` for `"`. The verdict is
//! `yes`, `no` if nothing allows the request, or `deny` if a Deny refuses it.

use model::{Action, Condition, Table, TableId};
use serde_json::{Value, json};

use super::*;
use crate::access::{AccessKey, AccessKeys, KeyFiles, Principal};
use crate::json::Json;
use crate::partiql::BatchExecuteStatement;
use crate::request::Request;
use crate::table::CreateTable;

const ARN: &str = "arn:aws:dynamodb:local:000000000000:table/";
const STREAM: &str = "stream/2026-01-01T00:00:00.000";
const BACKUP: &str = "backup/01700000000000-0000abcd";

/// Short forms in requests.
const WORDS: [(&str, &str); 6] = [
    ("SHOP", "'TableName':'shop'"),
    ("OWN", "{'p':{'S':'acme'},'c':{'S':'1'}}"),
    ("OTHER", "{'p':{'S':'zeta'},'c':{'S':'1'}}"),
    ("OPEN", "'ProjectionExpression':'a'"),
    ("FAILED", "'ReturnValuesOnConditionCheckFailure':'ALL_OLD'"),
    (
        "NEW_TABLE",
        "'BillingMode':'PAY_PER_REQUEST','KeySchema':[{'AttributeName':'p','KeyType':'HASH'}],\
         'AttributeDefinitions':[{'AttributeName':'p','AttributeType':'S'}]",
    ),
];

/// The tables that exist. `shop` has the indexes `by-g`, `by-secret` and `pair`, and tags.
fn table(name: &TableName) -> Option<Table> {
    let key = |name, kind| json!({"AttributeName": name, "KeyType": kind});
    let defined = |name, kind| json!({"AttributeName": name, "AttributeType": kind});
    let index = |name, keys| json!({"IndexName": name, "KeySchema": keys, "Projection": {"ProjectionType": "ALL"}});
    let simple = |name, kind| json!({"KeySchema": [key(name, "HASH")], "AttributeDefinitions": [defined(name, kind)]});
    let mut request = match name.as_str() {
        "shop" => json!({
            "KeySchema": [key("p", "HASH"), key("c", "RANGE")],
            "AttributeDefinitions": (["p", "c", "g", "secret"].map(|it| defined(it, "S"))),
            "GlobalSecondaryIndexes": [
                index("by-g", json!([key("g", "HASH")])),
                index("by-secret", json!([key("g", "HASH"), key("secret", "RANGE")])),
                index("pair", json!([key("g", "HASH"), key("c", "HASH")])),
            ],
            "Tags": [{"Key": "ENV", "Value": "test"}, {"Key": "env", "Value": "live"}],
        }),
        "numbers" => simple("p", "N"),
        "plain" => simple("key", "B"),
        _ => return None,
    };
    request["TableName"] = name.as_str().into();
    request["BillingMode"] = "PAY_PER_REQUEST".into();
    let request = request.to_string();
    let new = CreateTable::parse(&Json::parse(request.as_bytes()).unwrap(), 1).unwrap();
    let mut table = Table::new(TableId(1), new.name, Vec::new());
    (table.settings, table.features) = (new.settings, new.features);
    Some(table)
}

struct Caller(AccessKey, Principal);

impl Caller {
    /// `more` has further lines of the key.
    fn new(more: &str, statements: &Value) -> Self {
        let policy = json!({"Version": "2012-10-17", "Statement": statements});
        let files = KeyFiles {
            text: format!(
                "[[key]]\nid = 'app'\npolicies = ['p.json']\ntags = {{ tenant = 'acme' }}\n{more}\n\
                 secret = 'a secret that is long enough'\n"
            ),
            files: [("p.json".to_owned(), policy.to_string())].into(),
            ..KeyFiles::default()
        };
        let keys = AccessKeys::load(&files).unwrap();
        let key = keys.get("app").unwrap();
        Self(key.clone(), Principal::user(key, keys.scope()))
    }

    /// Both steps, as the router takes them.
    fn judge(&self, needs: &[Need]) -> Result<(), Denial> {
        let circumstances = Circumstances {
            source: "::ffff:192.0.2.7".parse().ok(),
            is_secure: false,
            now_millis: 1_700_000_000_000,
        };
        let judge = Judge::new(&self.0, &self.1, circumstances);
        assert!(!needs.is_empty());
        needs.iter().try_for_each(|need| judge.precheck(need))?;
        needs.iter().try_for_each(|need| {
            let table = need.table.as_ref().and_then(table);
            judge.decide(need, table.as_ref()).map(drop)
        })
    }

    fn verdict(&self, needs: &[Need]) -> &'static str {
        match self.judge(needs).map_err(|denial| denial.statement) {
            Ok(()) => "yes",
            Err(None) => "no",
            Err(Some(_)) => "deny",
        }
    }

    fn check(&self, cases: &str) {
        let cases = cases.lines().map(str::trim).filter(|it| !it.is_empty());
        let wrong = cases.filter(|case| {
            let (expected, request) = case.split_once(' ').unwrap();
            self.verdict(&needs_of(request.trim())) != expected
        });
        assert_eq!(wrong.collect::<Vec<_>>(), [""; 0]);
    }
}

/// `SQL` stands for `ExecuteStatement`, and is followed by the bare statement.
fn needs_of(line: &str) -> Vec<Need> {
    let (operation, body) = match line.split_once(' ').unwrap() {
        ("SQL", text) => ("ExecuteStatement", json!({"Statement": text}).to_string()),
        (operation, members) => {
            let expand = |text: String, (word, long): &(&str, &str)| text.replace(word, long);
            let members = WORDS.iter().fold(members.to_owned(), expand);
            let members = members.replace("ARN:", ARN).replace("STREAM", STREAM);
            let members = members.replace("BACKUP", BACKUP).replace('\'', "\"");
            (operation, format!("{{{}}}", members.replace('`', "'")))
        }
    };
    let request = Json::parse(body.as_bytes()).unwrap();
    if operation == "BatchExecuteStatement" {
        let batch = BatchExecuteStatement::parse(&request).unwrap();
        let need = |it: &Result<_, _>| Need::of_batch_statement(it.as_ref().unwrap(), batch.wanted);
        return batch.statements.iter().map(need).collect();
    }
    let operation = OperationName::from_name(operation).unwrap();
    let parsed = Request::parse(operation, &request, Default::default(), &|| 1);
    parsed.expect(line).needs(operation)
}

fn allow(actions: &[&str]) -> Value {
    json!({"Effect": "Allow", "Action": actions, "Resource": "*"})
}

fn all_but(action: &str, condition: &Value) -> Caller {
    let deny = json!({"Effect": "Deny", "Action": action, "Resource": "*", "Condition": condition});
    Caller::new("", &json!([allow(&["dynamodb:*", "lambda:*"]), deny]))
}

/// An Allow for one partition key that requests without any key pass too, except for scans.
fn without_null() -> Value {
    json!({"Effect": "Allow", "NotAction": "dynamodb:Scan", "Resource": "*", "Condition": {
        "ForAllValues:StringEquals": {"dynamodb:LeadingKeys": "acme"},
        "BoolIfExists": {"dynamodb:FullTableScan": false},
    }})
}

/// It has its own partition key, and no attribute `secret`. `YWNtZQ==` is `acme` as a binary key.
fn tenant() -> Caller {
    let condition = json!({
        "ForAllValues:StringEquals": {
            "dynamodb:LeadingKeys": ["${aws:PrincipalTag/tenant}", "YWNtZQ=="],
            "dynamodb:Attributes": ["p", "c", "g", "a", "key", "value"],
        },
        "StringEqualsIfExists": {
            "dynamodb:Select": ["SPECIFIC_ATTRIBUTES", "COUNT"],
            "dynamodb:ReturnValues": ["NONE", "UPDATED_NEW"],
        },
        "Null": {"dynamodb:LeadingKeys": "false"},
    });
    let mut statement = allow(&["dynamodb:*"]);
    statement["Condition"] = condition;
    Caller::new("", &json!([statement]))
}

#[test]
fn every_partition_key_counts() {
    tenant().check(
        "
        yes GetItem SHOP,OPEN,'Key':OWN
        no GetItem SHOP,OPEN,'Key':OTHER
        yes PutItem SHOP,'Item':OWN
        no PutItem SHOP,'Item':OTHER
        no DeleteItem SHOP,'Key':OTHER
        no UpdateItem SHOP,'Key':OTHER
        no Scan SHOP,OPEN
        yes BatchGetItem 'RequestItems':{'shop':{OPEN,'Keys':[OWN]}}
        no BatchGetItem 'RequestItems':{'shop':{OPEN,'Keys':[OWN,OTHER]}}
        no BatchGetItem 'RequestItems':{'shop':{OPEN,'Keys':[OWN]},'ARN:shop':{OPEN,'Keys':[OTHER]}}
        yes BatchWriteItem 'RequestItems':{'shop':[{'PutRequest':{'Item':OWN}}]}
        no BatchWriteItem 'RequestItems':{'shop':[{'PutRequest':{'Item':OWN}},{'DeleteRequest':{'Key':OTHER}}]}
        yes TransactGetItems 'TransactItems':[{'Get':{SHOP,OPEN,'Key':OWN}}]
        no TransactGetItems 'TransactItems':[{'Get':{SHOP,OPEN,'Key':OWN}},{'Get':{SHOP,OPEN,'Key':OTHER}}]
        no TransactWriteItems 'TransactItems':[{'Put':{SHOP,'Item':OWN}},{'Delete':{SHOP,'Key':OTHER}}]
        yes Query SHOP,OPEN,'KeyConditionExpression':':v = p','ExpressionAttributeValues':{':v':{'S':'acme'}}
        no Query SHOP,OPEN,'KeyConditionExpression':'p = :v','ExpressionAttributeValues':{':v':{'S':'zeta'}}
        yes SQL SELECT a FROM shop WHERE p = 'acme'
        yes SQL SELECT a FROM shop WHERE (p = 'acme' AND c = '1') OR (p IN ['acme'] AND c = '2')
        no SQL SELECT a FROM shop WHERE p IN ['acme', 'zeta']
        no SQL SELECT a FROM shop WHERE p = 'acme' OR p = 'zeta'
        no SQL SELECT a FROM shop WHERE p = 'acme' OR a = 1
        no SQL SELECT a FROM shop WHERE NOT p = 'acme'
        no SQL SELECT a FROM shop WHERE p <> 'acme'
        no SQL SELECT a FROM shop WHERE p >= 'acme'
        no SQL SELECT a FROM shop WHERE c = 'acme'
        yes SQL INSERT INTO shop VALUE {'p': 'acme', 'c': '1'}
        no SQL INSERT INTO shop VALUE {'p': 'zeta', 'c': 'acme'}
        yes SQL UPDATE shop SET a = 1 WHERE p = 'acme' AND c = '1'
        no SQL DELETE FROM shop WHERE p = 'zeta' AND p = 'acme' AND c = '1'
        yes BatchExecuteStatement 'Statements':[{'Statement':'SELECT a FROM shop WHERE p=`acme` AND c=`1`'}]
        no BatchExecuteStatement 'Statements':[{'Statement':'SELECT a FROM shop WHERE p=? AND c=`1`','Parameters':[{'S':'zeta'}]}]
        ",
    );
}

#[test]
fn an_index_has_its_own_keys_and_shows_them() {
    tenant().check(
        r#"
        yes SQL SELECT a FROM shop."by-g" WHERE g = 'acme'
        no SQL SELECT a FROM shop."by-g" WHERE p = 'acme'
        no SQL SELECT a FROM shop."by-g" WHERE g = 'zeta' AND p = 'acme'
        no SQL SELECT a FROM shop."by-secret" WHERE g = 'acme'
        yes SQL SELECT a FROM shop.pair WHERE g = 'acme' AND c = '1'
        no SQL SELECT a FROM shop.pair WHERE g = 'acme'
        yes Query SHOP,OPEN,'IndexName':'by-g','KeyConditionExpression':'g = :v','ExpressionAttributeValues':{':v':{'S':'acme'}}
        "#,
    );
    let second = json!({"ForAnyValue:StringEquals": {"dynamodb:SecondPartitionKeyValues": "2"}});
    all_but("dynamodb:*", &second).check(
        "
        yes SQL SELECT a FROM shop.pair WHERE g = '2' AND c = '1'
        deny SQL SELECT a FROM shop.pair WHERE g = '1' AND c IN ['1', '2']
        ",
    );
}

#[test]
fn every_attribute_counts() {
    tenant().check(
        "
        no GetItem SHOP,'Key':OWN
        no GetItem SHOP,'Key':OWN,'ProjectionExpression':'#s.a','ExpressionAttributeNames':{'#s':'secret'}
        yes GetItem SHOP,'Key':OWN,'ProjectionExpression':'a.secret'
        yes GetItem SHOP,'Key':OWN,'AttributesToGet':['a']
        no GetItem SHOP,'Key':OWN,'AttributesToGet':['secret']
        no PutItem SHOP,'Item':{'p':{'S':'acme'},'c':{'S':'1'},'secret':{'S':'x'}}
        yes PutItem SHOP,'Item':OWN,'ConditionExpression':'attribute_exists(a)'
        no PutItem SHOP,'Item':OWN,'ConditionExpression':'attribute_exists(secret)'
        no DeleteItem SHOP,'Key':OWN,'Expected':{'secret':{'Value':{'S':'x'}}}
        yes UpdateItem SHOP,'Key':OWN,'UpdateExpression':'SET a = g'
        no UpdateItem SHOP,'Key':OWN,'UpdateExpression':'SET a = secret'
        no UpdateItem SHOP,'Key':OWN,'UpdateExpression':'SET a = if_not_exists(secret, g)'
        no UpdateItem SHOP,'Key':OWN,'UpdateExpression':'REMOVE secret'
        no UpdateItem SHOP,'Key':OWN,'AttributeUpdates':{'secret':{'Action':'DELETE'}}
        yes Query SHOP,'Select':'COUNT','KeyConditions':{'p':{'ComparisonOperator':'EQ','AttributeValueList':[{'S':'acme'}]}}
        no Query SHOP,'Select':'COUNT','KeyConditions':{'p':{'ComparisonOperator':'EQ','AttributeValueList':[{'S':'acme'}]}},'QueryFilter':{'secret':{'ComparisonOperator':'NULL'}}
        no Query SHOP,OPEN,'KeyConditionExpression':'p = :v','FilterExpression':'size(secret) > size(a)','ExpressionAttributeValues':{':v':{'S':'acme'}}
        no SQL SELECT * FROM shop WHERE p = 'acme'
        no SQL SELECT secret FROM shop WHERE p = 'acme'
        no SQL SELECT a FROM shop WHERE p = 'acme' AND NOT (a = 1 OR size(secret) > 1)
        no SQL SELECT a FROM shop WHERE p = 'acme' AND secret IS MISSING
        no SQL UPDATE shop SET a = secret WHERE p = 'acme' AND c = '1'
        ",
    );
}

#[test]
fn what_a_write_returns_counts() {
    tenant().check(
        "
        no DeleteItem SHOP,'Key':OWN,'ReturnValues':'ALL_OLD'
        no DeleteItem SHOP,'Key':OWN,FAILED
        yes UpdateItem SHOP,'Key':OWN,'ReturnValues':'UPDATED_NEW'
        no UpdateItem SHOP,'Key':OWN,'ReturnValues':'UPDATED_NEW',FAILED
        no TransactWriteItems 'TransactItems':[{'ConditionCheck':{SHOP,FAILED,'Key':OWN,'ConditionExpression':'a = g'}}]
        no SQL UPDATE shop SET a = 1 WHERE p = 'acme' AND c = '1' RETURNING ALL NEW *
        yes ExecuteTransaction 'TransactStatements':[{'Statement':'EXISTS(SELECT * FROM shop WHERE p=`acme` AND c=`1` AND a=1)'}]
        no ExecuteTransaction 'TransactStatements':[{FAILED,'Statement':'EXISTS(SELECT * FROM shop WHERE p=`acme` AND c=`1` AND a=1)'}]
        ",
    );
    let old = json!({"StringEquals": {"dynamodb:ReturnValues": "ALL_OLD"}});
    all_but("dynamodb:*", &old)
        .check("deny UpdateItem SHOP,'Key':OWN,'ReturnValues':'UPDATED_NEW',FAILED");
}

#[test]
fn a_key_has_one_spelling_and_is_never_just_absent() {
    let keys = json!({"ForAnyValue:StringEquals": {"dynamodb:LeadingKeys": ["1", "AQ=="]}});
    all_but("dynamodb:*", &keys).check(
        "
        yes GetItem 'TableName':'numbers','Key':{'p':{'N':'10'}}
        deny GetItem 'TableName':'numbers','Key':{'p':{'N':'1.0'}}
        deny GetItem 'TableName':'numbers','Key':{'p':{'N':'+10e-1'}}
        deny SQL SELECT * FROM numbers WHERE p IN [2, 1.00]
        deny GetItem 'TableName':'plain','Key':{'key':{'B':'AQ=='}}
        deny GetItem SHOP,'Key':{'c':{'S':'2'}}
        deny SQL SELECT * FROM shop.unknown WHERE g = '2'
        ",
    );
    Caller::new("", &json!([without_null()])).check(
        "
        yes DescribeTable SHOP
        no GetItem SHOP,'Key':{'c':{'S':'acme'}}
        no SQL SELECT * FROM shop.unknown WHERE g = 'zeta'
        ",
    );
    // Without a limit, the operation gets to report the mistake.
    Caller::new("", &json!([allow(&["dynamodb:*"])])).check(
        "
        yes GetItem SHOP,'Key':{'c':{'S':'2'}}
        yes SQL SELECT * FROM shop.unknown WHERE g = '2'
        ",
    );
}

#[test]
fn a_refusal_does_not_show_whether_the_table_exists() {
    let message = |name: &str| {
        let needs = needs_of(&format!("PutItem 'TableName':'{name}','Item':OTHER"));
        tenant().judge(&needs).unwrap_err().message
    };
    let expected = format!(
        "User: arn:aws:iam::000000000000:user/app is not authorized to perform: dynamodb:PutItem on \
         resource: {ARN}shop because no identity-based policy allows the dynamodb:PutItem action"
    );
    assert_eq!(message("shop"), expected);
    assert_eq!(message("gone"), expected.replace("shop", "gone"));
    tenant().check(
        "
        yes PutItem 'TableName':'gone','Item':OWN
        yes SQL SELECT a FROM gone WHERE p = 'acme'
        no SQL SELECT a FROM gone
        ",
    );
}

#[test]
fn copies_of_all_items_need_all_items() {
    let cases = "
        ? DescribeStream 'StreamArn':'ARN:shop/STREAM'
        ? GetShardIterator 'StreamArn':'ARN:shop/STREAM','ShardId':'shardId-00000001767225600000-00000000','ShardIteratorType':'LATEST'
        ? RestoreTableFromBackup 'BackupArn':'ARN:shop/BACKUP','TargetTableName':'copy'
        ? RestoreTableToPointInTime 'SourceTableName':'shop','TargetTableName':'copy','UseLatestRestorableTime':true
    ";
    let secret = json!({"ForAnyValue:StringEquals": {"dynamodb:Attributes": "secret"}});
    let (shop, stream) = ("shop".parse().unwrap(), format!("{ARN}shop/{STREAM}"));
    let trigger = Need::of_trigger(
        "CreateEventSourceMapping",
        Trigger::default(),
        &shop,
        &stream,
    );
    for (caller, verdict) in [
        (
            Caller::new("", &json!([without_null(), allow(&["lambda:*"])])),
            "no",
        ),
        (all_but("dynamodb:Query", &secret), "deny"),
        (all_but("dynamodb:PutItem", &secret), "yes"),
        (
            all_but(
                "dynamodb:PartiQLSelect",
                &json!({"Bool": {"dynamodb:FullTableScan": true}}),
            ),
            "yes",
        ),
        (all_but("dynamodb:SearchVectors", &json!({})), "yes"),
        (all_but("dynamodb:Scan", &json!({})), "deny"),
    ] {
        caller.check(&cases.replace('?', verdict));
        assert_eq!(caller.verdict(&trigger), verdict);
        assert_eq!(caller.verdict(&[Need::of_all_items(shop.clone())]), verdict);
    }
}

#[test]
fn a_search_obeys_limits_on_items() {
    let search = "? SearchVectors SHOP,'IndexName':'near','SearchVector':[{'N':'1'}],'TopK':1";
    let limit = |operator: &str| json!({operator: {"dynamodb:Attributes": "a"}});
    let mut limited = allow(&["dynamodb:*"]);
    limited["Condition"] = limit("ForAllValues:StringEquals");
    for (caller, verdict) in [
        (Caller::new("", &limited), "no"),
        (
            all_but("dynamodb:Query", &limit("ForAnyValue:StringEquals")),
            "deny",
        ),
        (
            all_but(
                "dynamodb:*",
                &json!({"Bool": {"dynamodb:FullTableScan": true}}),
            ),
            "yes",
        ),
    ] {
        caller.check(&search.replace('?', verdict));
    }
}

#[test]
fn the_streams_of_a_table_may_be_listed_by_their_arn() {
    let mut statement = allow(&["dynamodb:ListStreams"]);
    statement["Resource"] = format!("{ARN}shop/stream/*").into();
    Caller::new("", &statement).check(
        "
        yes ListStreams SHOP
        no ListStreams 'TableName':'plain'
        no ListStreams 'Limit':1
        ",
    );
}

#[test]
fn a_trigger_has_its_tags_and_its_function() {
    let tags = |value: &str| Tags::from([("team".to_owned(), value.to_owned())]);
    let trigger = Trigger {
        tags: tags("red"),
        added: tags("blue"),
        function: "f".to_owned(),
        ..Trigger::default()
    };
    let needs = Need::of_trigger("TagResource", trigger, &"shop".parse().unwrap(), "");
    for (key, value) in [
        ("aws:ResourceTag/team", "red"),
        ("aws:RequestTag/team", "blue"),
        ("aws:TagKeys", "team"),
        (
            "lambda:FunctionArn",
            "arn:aws:lambda:eu-west-1:123456789012:function:f",
        ),
    ] {
        for (value, verdict) in [(value, "deny"), (&format!("{value}2"), "yes")] {
            let caller = all_but("lambda:*", &json!({"StringEquals": {key: value}}));
            assert_eq!(caller.verdict(&needs), verdict, "{key}");
        }
    }
}

#[test]
fn rights_count_as_an_allow_and_only_they_make_an_operator() {
    let jobs = "? ExportTableToPointInTime 'TableArn':'ARN:shop','S3Bucket':'bucket'";
    Caller::new("", &json!([allow(&["*"])])).check(&jobs.replace('?', "no"));
    let deny = json!([{"Effect": "Deny", "Action": "dynamodb:DeleteItem", "Resource": "*"}]);
    Caller::new("rights = 'operator'", &deny).check(&jobs.replace('?', "yes"));
    Caller::new("rights = 'write'\ntables = ['shop']", &deny).check(
        "
        yes PutItem SHOP,'Item':OWN
        deny DeleteItem SHOP,'Key':OWN
        no DeleteTable SHOP
        no Scan 'TableName':'numbers'
        ",
    );
}

#[test]
fn tags_need_their_own_actions() {
    let cases = "
        yes CreateTable 'TableName':'new',NEW_TABLE
        1 CreateTable 'TableName':'new',NEW_TABLE,'Tags':[{'Key':'a','Value':'b'}]
        1 TagResource 'ResourceArn':'ARN:shop','Tags':[{'Key':'a','Value':'b'}]
        2 CreateTable 'TableName':'new',NEW_TABLE,'Tags':[{'Key':'minidynamo:shards','Value':'2'}]
        2 TagResource 'ResourceArn':'ARN:shop','Tags':[{'Key':'minidynamo:sync','Value':'b'}]
        2 UntagResource 'ResourceArn':'ARN:shop','TagKeys':['a','minidynamo:sync']
    ";
    let actions = [
        "dynamodb:CreateTable",
        "dynamodb:*agResource",
        "dynamodb:UpdateTable",
    ];
    for (count, tags, own) in [(1, "no", "no"), (2, "yes", "no"), (3, "yes", "yes")] {
        let cases = cases.replace(" 1 ", &format!(" {tags} "));
        let caller = Caller::new("", &json!([allow(&actions[..count])]));
        caller.check(&cases.replace(" 2 ", &format!(" {own} ")));
    }
}

#[test]
fn the_other_condition_keys_have_their_values() {
    let cases = [
        (
            "aws:ResourceTag/env",
            "live",
            "Scan SHOP",
            "Scan 'TableName':'numbers'",
        ),
        (
            "aws:ResourceTag/env",
            "test",
            "Scan SHOP,'IndexName':'by-g'",
            "CreateTable SHOP,NEW_TABLE",
        ),
        (
            "aws:RequestTag/a",
            "2",
            "TagResource 'ResourceArn':'ARN:shop','Tags':[{'Key':'A','Value':'1'},{'Key':'a','Value':'2'}]",
            "TagResource 'ResourceArn':'ARN:shop','Tags':[{'Key':'a','Value':'1'}]",
        ),
        (
            "aws:TagKeys",
            "a",
            "UntagResource 'ResourceArn':'ARN:shop','TagKeys':['a']",
            "UntagResource 'ResourceArn':'ARN:shop','TagKeys':['b']",
        ),
        (
            "dynamodb:FullTableScan",
            "true",
            "SQL SELECT * FROM shop WHERE c = '1'",
            "SQL SELECT * FROM shop WHERE p = '1'",
        ),
        (
            "dynamodb:EnclosingOperation",
            "TransactWriteItems",
            "TransactWriteItems 'TransactItems':[{'Put':{SHOP,'Item':OWN}}]",
            "PutItem SHOP,'Item':OWN",
        ),
        (
            "dynamodb:Select",
            "ALL_PROJECTED_ATTRIBUTES",
            "Scan SHOP,'IndexName':'by-g'",
            "Scan SHOP",
        ),
        (
            "dynamodb:ReturnConsumedCapacity",
            "TOTAL",
            "Scan SHOP,'ReturnConsumedCapacity':'INDEXES'",
            "Scan SHOP",
        ),
    ];
    for (key, value, denied, allowed) in cases {
        let caller = all_but("dynamodb:*", &json!({"StringEquals": {key: value}}));
        caller.check(&format!("deny {denied}\nyes {allowed}"));
    }
    let circumstances = json!({
        "IpAddress": {"aws:SourceIp": "192.0.2.0/24"},
        "Bool": {"aws:SecureTransport": "false"},
        "DateEquals": {"aws:CurrentTime": "2023-11-14T22:13:20Z"},
    });
    all_but("dynamodb:*", &circumstances).check("deny Scan SHOP");
}

#[test]
fn operations_have_their_actions_resources_and_rights() {
    let cases = "
        ListTables 'Limit':1 => ListTables * read
        ListBackups 'Limit':1 => ListBackups */backup/* read
        ListBackups SHOP => ListBackups shop/backup/* read
        DeleteBackup 'BackupArn':'ARN:shop/BACKUP' => DeleteBackup shop/BACKUP admin
        CreateBackup SHOP,'BackupName':'all','OtherTableNames':['plain'] => CreateBackup shop admin, CreateBackup plain admin
        ListTagsOfResource 'ResourceArn':'ARN:shop/STREAM' => ListTagsOfResource shop/STREAM read
        Scan 'TableName':'arn:aws:dynamodb:eu-west-1:1:table/shop','IndexName':'by-g' => Scan shop/index/by-g read
        UpdateTable SHOP,'DeletionProtectionEnabled':true => UpdateTable shop admin
        UpdateTable SHOP,'ReplicaUpdates':[{'Create':{'RegionName':'b'}}] => UpdateTable shop admin, CreateTableReplica shop admin
        UpdateTable SHOP,'ReplicaUpdates':[{'Delete':{'RegionName':'b'}}] => UpdateTable shop admin, DeleteTableReplica shop admin
        TransactWriteItems 'TransactItems':[{'ConditionCheck':{SHOP,'Key':OWN,'ConditionExpression':'a = g'}}] => ConditionCheckItem shop write
        ExecuteTransaction 'TransactStatements':[{'Statement':'EXISTS(SELECT * FROM one WHERE p=1)'},{'Statement':'DELETE FROM two WHERE p=1'}] => PartiQLSelect one write, PartiQLDelete two write
    ";
    for case in cases.trim().lines() {
        let (request, expected) = case.trim().split_once(" => ").unwrap();
        let found = needs_of(request).into_iter().map(|need| {
            let (arn, right) = (need.arn(&Scope::default()), need.right.name());
            format!("{} {arn} {right}", need.action())
        });
        let found = found.collect::<Vec<_>>().join(", ").replace(ARN, "");
        let found = found.replace(STREAM, "STREAM").replace(BACKUP, "BACKUP");
        assert_eq!(found.replace("dynamodb:", ""), expected);
    }
}

#[test]
fn plain_values_and_samples_are_judged_like_items() {
    let (caller, name) = (tenant(), || "plain".parse::<TableName>().unwrap());
    for (text, verdict) in [("acme", "yes"), ("zeta", "no")] {
        let key = Key::new(text.into()).unwrap();
        let delete = Write::new(key.clone(), Action::Delete, Condition::Exists);
        for need in [
            Need::of_plain_get(name(), &key, false),
            Need::of_plain_write(name(), &delete, true),
            sample("dynamodb:putitem", "shop", Some(text)).unwrap(),
            sample("PutItem", "gone", Some(text)).unwrap(),
        ] {
            assert_eq!(caller.verdict(&[need]), verdict);
        }
    }
    assert_eq!(caller.verdict(&[Need::of_plain_scan(name(), true)]), "no");
    assert_eq!(
        caller.verdict(&[sample("PutItem", "shop", None).unwrap()]),
        "no"
    );
    for (action, resource) in [
        ("Get", "shop"),
        ("ExecuteStatement", "shop"),
        ("Query", "a/b"),
    ] {
        assert!(sample(action, resource, None).is_err(), "{action}");
    }
}

#[cfg(feature = "mutants")]
#[test]
fn the_mutants_are_noticed() {
    use mutants::Mutant;

    let tests: [(Mutant, fn()); 8] = [
        (
            Mutant("SearchIgnoresLimits"),
            a_search_obeys_limits_on_items,
        ),
        (
            Mutant("TriggerHasNoTags"),
            a_trigger_has_its_tags_and_its_function,
        ),
        (Mutant("JudgeFirstKeyOnly"), every_partition_key_counts),
        (Mutant("JudgeSkipsConditions"), every_attribute_counts),
        (
            Mutant("JudgeIgnoresFailureValues"),
            what_a_write_returns_counts,
        ),
        (
            Mutant("JudgeCopiesDespiteDeny"),
            copies_of_all_items_need_all_items,
        ),
        (
            Mutant("JudgeGivesOperator"),
            rights_count_as_an_allow_and_only_they_make_an_operator,
        ),
        (Mutant("JudgeOwnTagsUnguarded"), tags_need_their_own_actions),
    ];
    for (mutant, test) in tests {
        assert!(mutants::is_noticed(mutant, test), "{mutant:?}");
    }
}

#[test]
fn a_caller_may_write_some_items_unless_nothing_allows_it_or_all_are_denied() {
    let write = "dynamodb:BatchWriteItem";
    let own_keys = json!({"ForAllValues:StringEquals": {"dynamodb:LeadingKeys": ["acme"]}});
    let mut of_tenant = allow(&[write]);
    of_tenant["Condition"] = own_keys;
    let deny = json!({"Effect": "Deny", "Action": write, "Resource": "*"});
    let other_keys = json!({"ForAnyValue:StringEquals": {"dynamodb:LeadingKeys": ["other"]}});
    let circumstances = Circumstances {
        source: None,
        is_secure: true,
        now_millis: 0,
    };
    let need = Need::of_table(OperationName::BatchWriteItem, "orders".parse().unwrap());
    for (caller, expected) in [
        (Caller::new("", &json!([of_tenant])), true),
        (all_but(write, &other_keys), true),
        (Caller::new("", &json!([allow(&["dynamodb:Scan"])])), false),
        (Caller::new("rights = 'write'", &json!([deny])), false),
    ] {
        let judge = Judge::new(&caller.0, &caller.1, circumstances);
        assert_eq!(judge.may_allow_some_items(&need).is_ok(), expected);
    }
}
