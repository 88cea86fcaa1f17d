//! The variables of functions, and the names of CDK's constructs.

use super::*;

fn variables_of(templates: &[Template]) -> Value {
    let given = [("Topic".into(), "given".into())].into();
    let all = crate::functions(templates, &given).unwrap().into_iter();
    all.map(|(name, it)| (name, json!(it.variables))).collect()
}

#[test]
fn a_function_of_sam_gets_what_can_be_resolved_and_no_secret() {
    let text = "Parameters: {Key: {Type: String, NoEcho: true, Default: hush}}
Globals: {Function: {Environment: {Variables: {TABLE: !Ref Orders, URL: a, OFF: b, SIZE: 1}}}}
Outputs: {Key: {Value: !Ref Key, Export: {Name: key}}}
Resources:
  Orders: {Type: AWS::DynamoDB::Table, Properties: {TableName: !Sub 'o-${Key}', StreamSpecification: {}}}
  Queue: {Type: AWS::SQS::Queue}
  Topic: {Type: AWS::SNS::Topic}
  Plain: {Type: AWS::Lambda::Function}
  Ship:
    Type: AWS::Serverless::Function
    Properties:
      FunctionName: ship
      Environment:
        Variables:
          URL: !Ref Queue
          OFF: !Ref AWS::NoValue
          SIZE: 02
          QUEUE: !GetAtt Queue.Arn
          STREAM: !GetAtt Orders.StreamArn
          TOPIC: !Ref Topic
          KEY: !Select [0, !Split [s, !Ref Key]]
          IMPORTED: !ImportValue key
";
    let ship = json!({"TABLE": "o-hush", "SIZE": "02", "TOPIC": "given"});
    let expected = json!({"Plain": {}, "Ship": ship, "ship": ship});
    assert_eq!(variables_of(&[template("t.yml", text)]), expected);
}

#[test]
fn a_function_of_serverless_gets_nothing_from_the_environment_but_names_of_tables() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join(".env"), "MD_KEY=hush\nMD_TABLE=orders").unwrap();
    let text = "service: shop
useDotenv: true
provider:
  environment: {A: shared, B: shared, KEY: 'x${env:MD_KEY}', PATH: '${env:PATH}'}
functions:
  ship:
    environment: {B: '${sls:stage}', TABLE: '${env:MD_TABLE}', LEVEL: '${env:MD_UNSET, \"info\"}'}
resources:
  Resources:
    Orders: {Type: AWS::DynamoDB::Table, Properties: {TableName: '${env:MD_TABLE}'}}
";
    let file = folder.path().join("serverless.yml");
    let ship = json!({"A": "shared", "B": "dev", "TABLE": "orders", "LEVEL": "info"});
    assert_eq!(
        variables_of(&[template(file.to_str().unwrap(), text)]),
        json!({"ship": ship, "shop-dev-ship": ship, "ShipLambdaFunction": ship})
    );
}

#[test]
fn a_function_of_terraform_gets_the_known_values_that_are_not_sensitive() {
    let function = json!({
        "address": "aws_lambda_function.ship",
        "values": {"function_name": "shipper", "environment": [{"variables": {"A": "a", "B": null, "C": "hush"}}]},
        "sensitive_values": {"environment": [{"variables": {"C": true}}]},
    });
    let plan = json!({"format_version": "1.2", "planned_values": {"root_module": {"resources": [function]}}});
    let plan = Template {
        origin: Origin::Terraform,
        ..template("plan.json", &plan.to_string())
    };
    let expected = json!({"ship": {"A": "a"}, "shipper": {"A": "a"}});
    assert_eq!(variables_of(&[plan]), expected);
}

#[test]
fn a_construct_has_the_names_that_no_other_function_fits_as_well() {
    let mut text = "Resources:\n".to_owned();
    for (id, path) in [
        ("AWork0123ABCD", "Shop/A/Work/Resource"),
        ("BWork0123ABCD", "Shop/B/Work/Resource"),
        ("CShip0123ABCD", "Shop/C/Ship/Resource"),
        ("ShipC2EE6D16", "Shop/Ship/Resource"),
    ] {
        writeln!(
            text,
            "  {id}: {{Type: AWS::Lambda::Function, Metadata: {{'aws:cdk:path': {path}}}}}
  On{id}:
    Type: AWS::Lambda::EventSourceMapping
    Properties: {{FunctionName: !Ref {id}, EventSourceArn: 'arn:aws:dynamodb:r:0:table/any/stream/1'}}"
        )
        .unwrap();
    }
    let names = |template: Template| {
        let triggers = read(&[template], &Parameters::new()).unwrap().triggers;
        let names = triggers.into_iter().map(|it| it.construct_names);
        names
            .map(|it| json!([it.own, it.shared]))
            .collect::<Value>()
    };
    let expected = json!([
        [["AWork", "A-Work", "Shop-A-Work"], ["Work"]],
        [["BWork", "B-Work", "Shop-B-Work"], ["Work"]],
        [["CShip", "C-Ship", "Shop-C-Ship"], []],
        [["Ship", "Shop-Ship"], []],
    ]);
    assert_eq!(names(template("t.yml", &text)), expected);
    let without_paths = template("t.yml", &text.replace("aws:cdk:path", "other"));
    let origin = Origin::Cdk {
        name: "Shop".into(),
        environment: Parameters::new(),
    };
    let of_cdk = Template {
        origin,
        ..template("t.yml", &without_paths.text)
    };
    assert_eq!(names(of_cdk)[3], expected[3]);
    assert_eq!(names(without_paths)[3], json!([[], []]));
}
