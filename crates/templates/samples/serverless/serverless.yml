# packaged.json has the tables, functions and mappings that `serverless package` of osls 3.78 makes of this.
service: taxi
provider: {name: aws, runtime: nodejs20.x, timeout: 40}
functions:
  - bill-it:
      handler: index.handler
      events:
        - stream: {type: dynamodb, arn: !GetAtt Trips.StreamArn, filterPatterns: [{eventName: [INSERT, MODIFY]}]}
    count:
      handler: index.handler
      events:
        - stream: arn:aws:dynamodb:us-east-1:000000000000:table/old-cars/stream/2030-01-01T00:00:00.000
  - bill-it:
      timeout: 60
      events:
        - stream: {batchWindow: 2, filterPatterns: [{eventName: [REMOVE]}]}
resources:
  - Resources:
      Trips:
        Type: AWS::DynamoDB::Table
        Properties: &table
          TableName: trips-${self:provider.stage, 'any'}
          BillingMode: PAY_PER_REQUEST
          AttributeDefinitions: [{AttributeName: id, AttributeType: S}]
          KeySchema: [{AttributeName: id, KeyType: HASH}]
          StreamSpecification: {StreamViewType: NEW_IMAGE}
      Cars: {Type: AWS::DynamoDB::Table, Properties: {<<: *table, TableName: cars}}
  - Resources:
      Trips:
        Properties:
          AttributeDefinitions: [{AttributeType: B}]
      CountEventSourceMappingDynamodbOldcars:
        Type: AWS::Lambda::EventSourceMapping
        Properties: {Enabled: false}
    extensions:
      Cars:
        Properties: {TableName: new-cars}
      BillDashitEventSourceMappingDynamodbTrips:
        Properties: {FunctionResponseTypes: [ReportBatchItemFailures], BatchSize: 3}
