-- A database in the form of DynamoDB Local, for tests. It lacks the columns that nobody reads.
PRAGMA page_size = 1024;
CREATE TABLE cf (version TEXT);
INSERT INTO cf VALUES ('v2.4.0');

CREATE TABLE dm (
    TableName TEXT, ReadCapacityUnits INTEGER, WriteCapacityUnits INTEGER, TableInfo BLOB,
    BillingMode INTEGER DEFAULT 0, DeletionProtectionEnabled INTEGER DEFAULT 0, PRIMARY KEY(TableName)
);
INSERT INTO dm VALUES ('orders', 7, 3, CAST('{
    "Attributes": [
        {"AttributeName": "shop", "AttributeType": "S"}, {"AttributeName": "number", "AttributeType": "N"},
        {"AttributeName": "day", "AttributeType": "S"}, {"AttributeName": "buyer", "AttributeType": "S"}],
    "LSIList": [{
        "IndexName": "by-day", "Projection": {"ProjectionType": "KEYS_ONLY"},
        "KeySchema": [{"AttributeName": "shop", "KeyType": "HASH"}, {"AttributeName": "day", "KeyType": "RANGE"}]}],
    "GSIList": [{
        "IndexName": "by-buyer", "Projection": {"ProjectionType": "ALL"},
        "KeySchema": [{"AttributeName": "buyer", "KeyType": "HASH"}],
        "ProvisionedThroughput": {"ReadCapacityUnits": 2, "WriteCapacityUnits": 1}}],
    "SQLiteIndex": {
        "": [
            {"DynamoDBAttribute": {"AttributeName": "shop"}, "KeyType": "HASH"},
            {"DynamoDBAttribute": {"AttributeName": "number"}, "KeyType": "RANGE"}],
        "by-day": [], "by-buyer": []}
}' AS BLOB), 0, 'null');
INSERT INTO dm VALUES ('sessions', 0, 0, CAST('{
    "Attributes": [{"AttributeName": "id", "AttributeType": "S"}],
    "SQLiteIndex": {"": [{"DynamoDBAttribute": {"AttributeName": "id"}, "KeyType": "HASH"}]},
    "TimeToLiveAttributeName": "until"
}' AS BLOB), 1, 1);

CREATE TABLE sm (StreamID TEXT, StreamStatus TEXT, TableName TEXT, StreamInfo BLOB, PRIMARY KEY(StreamID));
INSERT INTO sm VALUES
    ('1', 'ENABLED', 'orders', CAST('{"streamViewType": "NEW_IMAGE"}' AS BLOB)),
    ('2', 'DISABLED', 'sessions', CAST('{"streamViewType": "KEYS_ONLY"}' AS BLOB));

CREATE TABLE "orders" (hashKey TEXT, rangeKey BLOB, ObjectJSON BLOB NOT NULL, PRIMARY KEY(hashKey, rangeKey));
INSERT INTO orders VALUES
    ('north', 1, CAST('{"shop":{"S":"north"},"number":{"N":"1"},"buyer":{"S":"Åse"},"seal":{"BS":["AP8Q"]}}' AS BLOB)),
    ('north', 2, CAST('{"shop":{"S":"north"},"number":{"N":"2"},"buyer":{"N":"5"},"day":{"S":"monday"}}' AS BLOB));

CREATE TABLE "sessions" (hashKey TEXT, ObjectJSON BLOB NOT NULL, PRIMARY KEY(hashKey));
INSERT INTO sessions VALUES ('a', CAST('{"id":{"S":"a"},"until":{"N":"9000000000"}}' AS BLOB));
