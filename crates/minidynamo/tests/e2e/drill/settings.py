"""Every setting of a table and a trigger, and every way to read one.

The SDK's model says what exists. Each member and operation in it must be used here, or else be refused by the server.
So a setting that the server learns fails the drill until it is used, and from then on it is compared.
"""

import json

import botocore.session

MODEL = botocore.session.get_session().get_service_model("dynamodb")
LAMBDA = botocore.session.get_session().get_service_model("lambda")
MAPPINGS = "/2015-03-31/event-source-mappings"
ALL = {"ProjectionType": "ALL"}
UNITS = {"ReadCapacityUnits": 7, "WriteCapacityUnits": 8}
ON_DEMAND = {"MaxReadRequestUnits": 70, "MaxWriteRequestUnits": 80}
WARM = {"ReadUnitsPerSecond": 13000, "WriteUnitsPerSecond": 5000}
POLICY = {"Statement": {"Effect": "Deny", "Principal": "*", "Action": "dynamodb:Get*", "Resource": "*"}}


def keys(*names):
    return [{"AttributeName": name, "KeyType": role} for name, role in zip(names, ["HASH", "RANGE"], strict=False)]


def table(name, attributes="ps", **members):
    definitions = [{"AttributeName": it, "AttributeType": "S"} for it in attributes]
    plain = {"TableName": name, "KeySchema": keys("p", "s"), "AttributeDefinitions": definitions}
    return plain | {"BillingMode": "PAY_PER_REQUEST"} | members


def global_index(**members):
    return {"IndexName": "by-g", "KeySchema": keys("g"), "Projection": ALL} | members


def stream(view):
    return {"StreamEnabled": True, "StreamViewType": view}


TABLES = [
    table(
        "orders",
        "psgl",
        LocalSecondaryIndexes=[
            {"IndexName": "by-l", "KeySchema": keys("p", "l"), "Projection": {"ProjectionType": "KEYS_ONLY"}}
        ],
        GlobalSecondaryIndexes=[global_index(OnDemandThroughput=ON_DEMAND, WarmThroughput=WARM)],
        VectorIndexes=[
            {
                "IndexName": "near",
                "VectorAttribute": {"AttributeName": "v"},
                "Dimensions": 2,
                "DistanceFunction": "EUCLIDEAN",
                "Projection": ALL,
            }
        ],
        StreamSpecification=stream("NEW_AND_OLD_IMAGES"),
        SSESpecification={"Enabled": True, "SSEType": "KMS", "KMSMasterKeyId": "alias/shop"},
        Tags=[{"Key": "team", "Value": "shop"}, {"Key": "minidynamo:shards", "Value": "1"}],
        TableClass="STANDARD_INFREQUENT_ACCESS",
        DeletionProtectionEnabled=True,
        WarmThroughput=WARM,
        OnDemandThroughput=ON_DEMAND,
    ),
    table(
        "provisioned",
        "psg",
        BillingMode="PROVISIONED",
        ProvisionedThroughput=UNITS,
        GlobalSecondaryIndexes=[global_index(ProvisionedThroughput=UNITS)],
    ),
    # It has no history, and gets all its settings after its backup.
    table("changed"),
]

TRIGGER = {
    "FunctionName": "ship:live",
    "Enabled": True,
    "StartingPosition": "LATEST",
    "BatchSize": 7,
    "MaximumBatchingWindowInSeconds": 1,
    "ParallelizationFactor": 2,
    "MaximumRetryAttempts": 3,
    "MaximumRecordAgeInSeconds": 3600,
    "BisectBatchOnFunctionError": True,
    "FunctionResponseTypes": ["ReportBatchItemFailures"],
    "FilterCriteria": {"Filters": [{"Pattern": '{"eventName":["INSERT"]}'}]},
    "DestinationConfig": {"OnFailure": {"Destination": "arn:aws:lambda:local:000000000000:function:mail"}},
    "Tags": {"team": "shop"},
}


def changes(site):
    """Yields operations with their requests, for the tables above."""
    for name, days in ("orders", 21), ("provisioned", 3):
        recovery = {"PointInTimeRecoveryEnabled": True, "RecoveryPeriodInDays": days}
        yield "UpdateContinuousBackups", {"TableName": name, "PointInTimeRecoverySpecification": recovery}
    for members in (
        {"StreamSpecification": stream("KEYS_ONLY")},
        {"DeletionProtectionEnabled": True},
        {"BillingMode": "PROVISIONED", "ProvisionedThroughput": UNITS},
        {
            "AttributeDefinitions": [{"AttributeName": "g", "AttributeType": "S"}],
            "GlobalSecondaryIndexUpdates": [{"Create": global_index(ProvisionedThroughput=UNITS)}],
        },
    ):
        yield "UpdateTable", {"TableName": "changed"} | members
    for name in "orders", "changed":
        expiry = {"Enabled": True, "AttributeName": "ends"}
        yield "UpdateTimeToLive", {"TableName": name, "TimeToLiveSpecification": expiry}
        for arn in "TableArn", "LatestStreamArn":
            yield "TagResource", {"ResourceArn": site.describe(name)[arn], "Tags": [{"Key": "of", "Value": arn}]}
    if site.role == "local":
        yield "UpdateContributorInsights", {"TableName": "orders", "ContributorInsightsAction": "ENABLE"}
        replicas = {"ReplicaUpdates": [{"Create": {"RegionName": "eu-west-1"}}], "MultiRegionConsistency": "EVENTUAL"}
        yield "UpdateTable", {"TableName": "orders"} | replicas
        for arn in "TableArn", "LatestStreamArn":
            yield "PutResourcePolicy", {"ResourceArn": site.describe("orders")[arn], "Policy": json.dumps(POLICY)}


def example(shape):
    """Any value of this shape."""
    if shape.type_name == "structure":
        return {name: example(member) for name, member in shape.members.items()}
    if shape.type_name == "list":
        return [example(shape.member)]
    if shape.type_name == "map":
        return {example(shape.key): example(shape.value)}
    if shape.type_name == "string":
        return (shape.enum or ["example"])[0]
    return True if shape.type_name == "boolean" else 1


def naming(described):
    """The members by which operations name a table."""
    name = described["TableName"]
    return {"TableName": name, "GlobalTableName": name, "ResourceArn": described["TableArn"]}


def assert_unsupported(what, response):
    """An error about the example's value would mean that the server knows the setting."""
    text = str(response).lower()
    words = ["not support", "unsupported", "unknownoperation", "globaltablenotfound"]
    assert any(it in text for it in words), f"the drill does not use {what}: {response}"


def apply_all(site):
    """Makes all changes, and checks that the server has no further settings."""
    used = {member for it in TABLES for member in it} | {"PutItem", "UpdateItem"}
    for operation, request in changes(site):
        site.ok(operation, request)
        used |= {operation, *request}
    if "PutResourcePolicy" in used:
        # It is the same setting, as a member of CreateTable.
        used.add("ResourcePolicy")
    orders = site.describe("orders")
    source = {"EventSourceArn": orders["LatestStreamArn"].replace(":local:", ":eu-west-1:")}
    disabled = {"FunctionName": "mail", "Enabled": False, "StartingPosition": "TRIM_HORIZON"}
    for name, shape in LAMBDA.operation_model("CreateEventSourceMapping").input_shape.members.items():
        if name not in TRIGGER | source:
            assert_unsupported(name, site.send("POST", MAPPINGS, source | disabled | {name: example(shape)}))
    for operation, request in ("CreateTable", table("unused")), ("UpdateTable", {"TableName": "orders"}):
        for name, shape in MODEL.operation_model(operation).input_shape.members.items():
            # A cluster's replicas need three zones. The crate `dynamodb` tests their restore.
            if name not in used | {"ReplicaUpdates", "MultiRegionConsistency"}:
                assert_unsupported(name, site.call(operation, request | {name: example(shape)}))
    for operation in set(MODEL.operation_names) - used:
        if operation.startswith(("Update", "Put", "Enable", "Tag")):
            request = example(MODEL.operation_model(operation).input_shape) | naming(orders)
            assert_unsupported(operation, site.call(operation, request))
    for request in source | TRIGGER, {"EventSourceArn": site.describe("changed")["LatestStreamArn"]} | disabled:
        assert "UUID" in (created := site.send("POST", MAPPINGS, request)), created


def read_all(site):
    """All that the server says about its tables and triggers, with the items."""
    found = {}
    for name in site.ok("ListTables", {})["TableNames"]:
        described = site.describe(name)
        for operation in set(MODEL.operation_names) - {"ListBackups"}:
            shape = MODEL.operation_model(operation).input_shape
            request = {member: value for member, value in naming(described).items() if member in shape.members}
            is_complete = request and set(shape.required_members) <= set(request)
            if operation.startswith(("Describe", "List", "Get")) and is_complete:
                found[f"{operation} {name}"] = site.call(operation, request)
        found[f"streams of {name}"] = site.ok("ListStreams", {"TableName": name})
        if arn := described.get("LatestStreamArn"):
            found[f"stream of {name}"] = site.ok("DescribeStream", {"StreamArn": arn})
            found[f"stream's tags of {name}"] = site.ok("ListTagsOfResource", {"ResourceArn": arn})
            found[f"stream's policy of {name}"] = site.call("GetResourcePolicy", {"ResourceArn": arn})
        indexes = described.get("GlobalSecondaryIndexes", []) + described.get("LocalSecondaryIndexes", [])
        for index in [None] + [it["IndexName"] for it in indexes]:
            found[f"items of {name} {index}"] = site.ok("Scan", {"TableName": name, "IndexName": index})
    for mapping in site.send("GET", MAPPINGS)["EventSourceMappings"]:
        tags = site.send("GET", f"/2017-03-31/tags/{mapping['EventSourceMappingArn']}")
        found[f"trigger {mapping['FunctionArn']}"] = mapping | tags
    return found
