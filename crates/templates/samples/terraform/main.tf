# plan.json has `planned_values` and `configuration` from `show -json` of OpenTofu 1.11, with AWS's provider 6.46.
variable "is_first" { default = true }

resource "aws_dynamodb_table" "shard" {
  count            = 2
  name             = "shard-${count.index}"
  hash_key         = "id"
  read_capacity    = 1
  write_capacity   = 1
  stream_enabled   = true
  stream_view_type = "KEYS_ONLY"
  attribute {
    name = "id"
    type = "S"
  }
}

resource "aws_lambda_function" "kitchen" {
  function_name = "cook"
  timeout       = 90
  role          = "arn:aws:iam::000000000000:role/any"
  package_type  = "Image"
  image_uri     = "any"
}

resource "aws_lambda_event_source_mapping" "by_index" {
  count             = 2
  event_source_arn  = aws_dynamodb_table.shard[count.index].stream_arn
  function_name     = aws_lambda_function.kitchen.arn
  starting_position = "LATEST"
}

resource "aws_lambda_event_source_mapping" "choice" {
  event_source_arn  = var.is_first ? aws_dynamodb_table.shard[0].stream_arn : module.orders.stream
  function_name     = "cook"
  starting_position = "LATEST"
}

locals { stream = aws_dynamodb_table.shard[1].stream_arn }

resource "aws_lambda_event_source_mapping" "given" {
  event_source_arn  = local.stream
  function_name     = "cook"
  starting_position = "LATEST"
}

module "orders" {
  source   = "./orders"
  function = aws_lambda_function.kitchen.arn
}
