Transform: AWS::Serverless-2016-10-31

Resources:
  Orders:
    Type: AWS::DynamoDB::Table
    Properties:
      TableName: orders
      BillingMode: PAY_PER_REQUEST
      AttributeDefinitions:
        - { AttributeName: customer, AttributeType: S }
        - { AttributeName: number, AttributeType: "N" }
        - { AttributeName: dish, AttributeType: S }
      KeySchema:
        - { AttributeName: customer, KeyType: HASH }
        - { AttributeName: number, KeyType: RANGE }
      GlobalSecondaryIndexes:
        - IndexName: by-dish
          KeySchema:
            - { AttributeName: dish, KeyType: HASH }
            - { AttributeName: number, KeyType: RANGE }
          Projection: { ProjectionType: ALL }
      StreamSpecification: { StreamViewType: NEW_AND_OLD_IMAGES }
      TimeToLiveSpecification: { AttributeName: expires, Enabled: true }

  Users:
    Type: AWS::DynamoDB::Table
    Properties:
      TableName: users
      BillingMode: PAY_PER_REQUEST
      AttributeDefinitions:
        - { AttributeName: id, AttributeType: S }
      KeySchema:
        - { AttributeName: id, KeyType: HASH }
      DeletionProtectionEnabled: true

  Receipts:
    Type: AWS::Serverless::SimpleTable

  Kitchen:
    Type: AWS::Serverless::Function
    Properties:
      Runtime: python3.13
      CodeUri: .
      Handler: kitchen.handle
      Environment:
        Variables:
          ORDERS: !Ref Orders
          RECEIPTS: !Ref Receipts
          MENU: short
          QUEUE: !Ref Queue
      Events:
        Changes:
          Type: DynamoDB
          Properties:
            Stream: !GetAtt Orders.StreamArn
            StartingPosition: TRIM_HORIZON

  Queue:
    Type: AWS::SQS::Queue
