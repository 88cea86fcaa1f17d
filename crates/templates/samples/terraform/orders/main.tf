variable "function" {}

output "stream" { value = aws_dynamodb_table.this.stream_arn }

resource "aws_dynamodb_table" "this" {
  name             = "orders"
  billing_mode     = "PAY_PER_REQUEST"
  hash_key         = "id"
  stream_enabled   = true
  stream_view_type = "NEW_IMAGE"
  attribute {
    name = "id"
    type = "S"
  }
  attribute {
    name = "n"
    type = "N"
  }
  global_secondary_index {
    name            = "by-n"
    hash_key        = "n"
    projection_type = "ALL"
  }
  ttl {
    enabled        = true
    attribute_name = "until"
  }
}

resource "aws_lambda_event_source_mapping" "this" {
  event_source_arn  = aws_dynamodb_table.this.stream_arn
  function_name     = var.function
  starting_position = "LATEST"
  batch_size        = 7
  filter_criteria {
    filter { pattern = jsonencode({ eventName = ["INSERT"] }) }
  }
}
