//! The roles of functions.

use super::*;

/// Each statement of a function's role on one line, or why there is no role.
fn rights(templates: &[Template], function: &str) -> Vec<String> {
    let role = &functions(templates, &Parameters::new()).unwrap()[function].role;
    let role = match role {
        Ok(role) => role,
        Err(reason) => return vec![reason.clone()],
    };
    let line = |(_, text): &(String, String)| {
        let policy: Value = serde_json::from_str(text).unwrap();
        let members = policy["Statement"][0].as_object().unwrap();
        let names = ["Effect", "Action", "Resource", "NotResource", "Condition"];
        let parts = names.into_iter().filter_map(|it| members.get(it));
        let line = parts.map(Value::to_string).collect::<Vec<_>>().join(" ");
        let line = line.replace("arn:aws:dynamodb:*:*:table/", "");
        line.replace("dynamodb:", "").replace(['"', '[', ']'], "")
    };
    let mut lines: Vec<_> = role.policies.iter().map(line).collect();
    lines.sort();
    lines
}

const STREAM: &str = "Allow DescribeStream,GetRecords,GetShardIterator,ListStreams";

#[test]
fn a_role_has_its_own_policies_and_those_that_name_it_in_any_stack() {
    let app = "Parameters: {Key: {Type: String}}
Conditions: {Never: !Equals [a, b], Unknown: !Equals [!Ref Key, b]}
Outputs: {Role: {Value: !Ref Role, Export: {Name: role}}}
Resources:
  Orders: {Type: AWS::DynamoDB::Table, Properties: {TableName: orders, StreamSpecification: {}}}
  Secret: {Type: AWS::SecretsManager::Secret}
  Ship: {Type: AWS::Lambda::Function, Properties: {Role: !GetAtt Role.Arn}}
  ByName: {Type: AWS::Lambda::Function, Properties: {Role: 'arn:aws:iam::1:role/path/ship'}}
  Role:
    Type: AWS::IAM::Role
    Properties:
      RoleName: ship
      ManagedPolicyArns:
        - !Ref Shared
        - !Sub arn:${AWS::Partition}:iam::aws:policy/service-role/AWSLambdaBasicExecutionRole
      Policies:
        - PolicyDocument:
            Statement:
              - {Effect: Allow, Action: 'kms:Decrypt', Resource: !Ref Key}
              - !If [Unknown, {Effect: Allow, Action: 'kms:*', Resource: '*'}, !Ref AWS::NoValue]
              - Effect: Allow
                Action: ['dynamodb:Query', 's3:*']
                Resource:
                  - !Sub ${Orders.Arn}/index/*
                  - !Ref AWS::NoValue
                  - !Ref Secret
                  - !Sub arn:${AWS::Partition}:s3:::${Key}
                  - !Join ['', ['arn:aws:s3:::', !Ref Key]]
  Shared:
    Type: AWS::IAM::ManagedPolicy
    Properties: {PolicyDocument: {Statement: {Effect: Allow, Action: 'dynamodb:GetRecords', Resource: !GetAtt Orders.StreamArn}}}
  Off:
    Type: AWS::IAM::Policy
    Condition: Never
    Properties: {Roles: [!Ref Role], PolicyDocument: {Statement: {Effect: Allow, Action: '*', Resource: '*'}}}
  Guard:
    Type: AWS::IAM::RolePolicy
    Properties:
      RoleName: ship
      PolicyDocument: {Statement: {Effect: Deny, Action: '*', NotResource: 'arn:aws:s3:::b', Condition: {Bool: {'aws:SecureTransport': false}}}}
";
    let other = "Resources:
  Role: {Type: AWS::IAM::Role}
  Idle: {Type: AWS::Lambda::Function, Properties: {Role: !GetAtt Role.Arn}}
  More:
    Type: AWS::IAM::Policy
    Properties:
      Roles: [!ImportValue role]
      PolicyDocument: {Statement: [{Effect: Allow, Action: 'dynamodb:Scan', Resource: 'arn:aws:dynamodb:eu-west-1:1:table/old'}]}
";
    let templates = [template("app.yml", app), template("other.yml", other)];
    let expected = [
        "Allow GetRecords orders/stream/*",
        "Allow Query,s3:* orders/index/*",
        "Allow Scan old",
        "Deny * * {Bool:{aws:SecureTransport:false}}",
    ];
    assert_eq!(rights(&templates, "Ship"), expected);
    assert_eq!(rights(&templates, "ByName"), expected);
    assert!(rights(&templates, "Idle").is_empty());
}

#[test]
fn sam_generates_a_role_from_policies_events_and_connectors() {
    let text = "Resources:
  Orders: {Type: AWS::DynamoDB::Table, Properties: {StreamSpecification: {}}}
  Ship:
    Type: AWS::Serverless::Function
    Properties:
      Policies:
        - AWSXrayWriteOnlyAccess
        - DynamoDBWritePolicy: {TableName: !Ref Orders}
        - SQSPollerPolicy: {QueueName: !Ref Unknown}
        - Statement: [{Effect: Deny, Action: 'dynamodb:PutItem', Resource: '*'}]
      Events: {New: {Type: DynamoDB, Properties: {Stream: !GetAtt Orders.StreamArn}}}
  Twin:
    Type: AWS::Serverless::Function
    Properties: {Role: !GetAtt ShipRole.Arn, Policies: AdministratorAccess}
  Admin: {Type: AWS::Serverless::Function, Properties: {Policies: AmazonDynamoDBFullAccess}}
  Read:
    Type: AWS::Serverless::Function
    Connectors: {To: {Properties: {Destination: {Id: Orders}, Permissions: [Read]}}}
  Feed:
    Type: AWS::Serverless::Connector
    Properties: {Source: {Id: Orders}, Destination: [{Id: Read}], Permissions: [Read]}
";
    let templates = [template("t.yml", text)];
    let ship = [
        &format!("{STREAM} *"),
        "Allow PutItem,UpdateItem,BatchWriteItem Orders,Orders/index/*",
        "Deny PutItem *",
    ];
    assert_eq!(rights(&templates, "Ship"), ship);
    assert_eq!(rights(&templates, "Twin"), ship);
    assert_eq!(rights(&templates, "Admin"), ["Allow * *"]);
    let read = [
        &format!("{STREAM} Orders/stream/*"),
        "Allow GetItem,Query,Scan,BatchGetItem,ConditionCheckItem,PartiQLSelect Orders,Orders/index/*",
    ];
    assert_eq!(rights(&templates, "Read"), read);
}

#[test]
fn the_functions_of_serverless_share_a_role_unless_they_have_their_own() {
    let scan = "[{Effect: Allow, Action: 'dynamodb:Scan', Resource: !GetAtt Orders.Arn}]";
    for provider in [
        format!("{{iam: {{role: {{statements: {scan}}}}}}}"),
        format!("{{iamRoleStatements: {scan}}}"),
    ] {
        let text = "service: shop
provider: PROVIDER
functions:
  list: {}
  ship: {events: [{stream: {type: dynamodb, arn: !GetAtt Orders.StreamArn}}]}
  named: {role: Role}
  own-one: {iamRoleStatements: [{Effect: Allow, Action: 'dynamodb:Query', Resource: '*'}]}
  heir: {iamRoleStatements: [], iamRoleStatementsInherit: true}
resources:
  Resources:
    Orders: {Type: AWS::DynamoDB::Table, Properties: {TableName: 'o-${sls:stage}', StreamSpecification: {}}}
    Role: {Type: AWS::IAM::Role, Properties: {ManagedPolicyArns: ['arn:aws:iam::aws:policy/PowerUserAccess']}}
";
        let text = text.replace("PROVIDER", &provider);
        let templates = [template("serverless.yml", &text)];
        let shared = [&format!("{STREAM} o-dev/stream/*"), "Allow Scan o-dev"];
        assert_eq!(rights(&templates, "list"), shared);
        assert_eq!(rights(&templates, "named"), ["Allow * *"]);
        assert_eq!(rights(&templates, "own-one"), ["Allow Query *"]);
        assert_eq!(rights(&templates, "heir"), ["Allow Scan o-dev"]);
    }
}

#[test]
fn serverless_can_give_each_function_a_role() {
    let text = "service: shop
provider: {iam: {role: {mode: perFunction, statements: [{Effect: Allow, Action: 'dynamodb:Scan', Resource: '*'}]}}}
functions:
  list: {}
  ship:
    iam: {inheritStatements: false}
    events: [{stream: 'arn:aws:dynamodb:eu-west-1:1:table/old/stream/2026-01-01T00:00:00.000'}]
";
    let templates = [template("serverless.yml", text)];
    assert_eq!(rights(&templates, "list"), ["Allow Scan *"]);
    assert_eq!(
        rights(&templates, "ship"),
        [format!("{STREAM} old/stream/*")]
    );
}

#[test]
fn a_role_that_cannot_be_resolved_has_a_reason_without_secrets() {
    for (properties, reason) in [
        (
            "Role: 'arn:aws:iam::1:role/r'",
            "no template defines the role `arn",
        ),
        ("Role: !Ref Key", "the role that a secret value names"),
        ("Role: !ImportValue {Ref: Key}", "may show a secret"),
        (
            "Policies: 'arn:aws:iam::1:policy/p'",
            "no template defines the policy",
        ),
        (
            "Policies: DataScientist",
            "`DataScientist` are not known here",
        ),
        (
            "Policies: {DynamoDBReadPolicy: {TableName: !Ref T}}",
            "--parameter T=VALUE",
        ),
        (
            "Policies: {Statement: {Action: '*', Resource: !Ref T}}",
            "--parameter T=VALUE",
        ),
    ] {
        let text = format!(
            "Parameters: {{Key: {{Type: String, NoEcho: true, Default: hush}}}}
Resources:
  Ship: {{Type: AWS::Serverless::Function, Properties: {{{properties}}}}}"
        );
        let templates = [template("t.yml", &text)];
        read(&templates, &Parameters::new()).unwrap();
        let found = rights(&templates, "Ship").concat();
        assert!(found.starts_with("t.yml, line 3: "), "{found}");
        assert!(found.contains(reason) && !found.contains("hush"), "{found}");
    }
}

#[test]
fn a_plan_gives_a_role_if_it_has_the_documents() {
    let plan = |policy: Value| {
        let resources = json!([
            {"address": "aws_lambda_function.ship", "values": {}},
            {"address": "aws_iam_role.ship", "values": {"name": "ship"}},
            {"address": "aws_iam_role_policy.own", "values": {"policy": policy}},
            {"address": "aws_iam_role_policy.foreign", "values": {"role": "other"}},
            {"address": "aws_iam_role_policy_attachment.stream", "values": {
                "role": "ship",
                "policy_arn": "arn:aws:iam::aws:policy/service-role/AWSLambdaDynamoDBExecutionRole",
            }},
        ]);
        let role = json!({"role": {"references": ["aws_iam_role.ship.arn", "aws_iam_role.ship"]}});
        let blocks = json!([
            {"type": "aws_lambda_function", "name": "ship", "expressions": role},
            {"type": "aws_iam_role_policy", "name": "own", "expressions": role},
        ]);
        let plan = json!({
            "format_version": "1.2",
            "planned_values": {"root_module": {"resources": resources}},
            "configuration": {"root_module": {"resources": blocks}},
        });
        let plan = Template {
            origin: Origin::Terraform,
            ..template("plan.json", &plan.to_string())
        };
        rights(&[plan], "ship")
    };
    let scan = r#"{"Statement": {"Effect": "Allow", "Action": "dynamodb:Scan", "Resource": "*"}}"#;
    assert_eq!(plan(scan.into()), [&format!("{STREAM} *"), "Allow Scan *"]);
    assert!(plan(Value::Null)[0].contains("lacks the policy of `aws_iam_role_policy.own`"));
}
