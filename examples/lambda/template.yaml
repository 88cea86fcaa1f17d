Transform: AWS::Serverless-2016-10-31
Description: Each new order goes to the kitchen.

Parameters:
  Stage:
    Type: String
    Default: dev

# `sam local` passes on only variables that are declared. env.json has their values on a laptop.
Globals:
  Function:
    Environment:
      Variables:
        AWS_ENDPOINT_URL: !Ref AWS::NoValue
        AWS_ENDPOINT_URL_DYNAMODB: !Ref AWS::NoValue
        TABLE: !Ref Orders

Resources:
  Orders:
    Type: AWS::DynamoDB::Table
    Properties:
      TableName: !Sub orders-${Stage}
      BillingMode: PAY_PER_REQUEST
      AttributeDefinitions:
        - { AttributeName: id, AttributeType: S }
        - { AttributeName: dish, AttributeType: S }
      KeySchema:
        - { AttributeName: id, KeyType: HASH }
      GlobalSecondaryIndexes:
        - IndexName: by-dish
          KeySchema:
            - { AttributeName: dish, KeyType: HASH }
          Projection: { ProjectionType: KEYS_ONLY }
      StreamSpecification: { StreamViewType: NEW_IMAGE }
      TimeToLiveSpecification: { AttributeName: expires, Enabled: true }

  Kitchen:
    Type: AWS::Serverless::Function
    Properties:
      Runtime: python3.13
      CodeUri: .
      Handler: handler.handle
      Events:
        NewOrders:
          Type: DynamoDB
          Properties:
            Stream: !GetAtt Orders.StreamArn
            StartingPosition: TRIM_HORIZON
            BatchSize: 10
            MaximumRetryAttempts: 2
            BisectBatchOnFunctionError: true
            FilterCriteria:
              Filters:
                - Pattern: '{"eventName": ["INSERT"]}'
