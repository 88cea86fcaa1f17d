-- The requests of a flood, for wrk. Each argument is NAME=VALUE. `Flood` and `flooding` in clients.py explain them.

local ffi = require("ffi")

local TEXT_BYTES, LARGE_BYTES = 270, 300000
-- Gets read the keys from 1 to this. Large puts replace them, so that they don't fill the disk.
local FIXED_KEYS = 50
local letters, make_body, table_name
local prepared, settings = {}, {}

local function item(key, bytes)
  local from = math.random(#letters - bytes)
  local text = letters:sub(from, from + bytes - 1)
  return ('{"id":{"S":"%d"},"other":{"S":"%d"},"text":{"S":"%s"}}'):format(key, math.random(1000), text)
end

local function new_item() return item(math.random(1e12), TEXT_BYTES) end
local function on_table(fields) return ('{"TableName":"%s",%s}'):format(table_name, fields) end
local function get() return on_table(('"Key":{"id":{"S":"%d"}}'):format(math.random(FIXED_KEYS))) end

local function batch_of(nth_item)
  local writes = {}
  for number = 1, 25 do writes[number] = '{"PutRequest":{"Item":' .. nth_item(number) .. '}}' end
  return ('{"RequestItems":{"%s":[%s]}}'):format(table_name, table.concat(writes, ","))
end

-- The kinds "known …" all use the keys from 1 to this, as bench/requests does.
local KNOWN_KEYS = 100000

local function known_items(count)
  local before = math.random(0, KNOWN_KEYS - count)
  return function(number) return item(before + number, TEXT_BYTES) end
end

local function transaction()
  local nth_item, puts = known_items(3), {}
  for number = 1, 3 do puts[number] = '{"Put":' .. on_table('"Item":' .. nth_item(number)) .. '}' end
  return '{"TransactItems":[' .. table.concat(puts, ",") .. ']}'
end

-- A record is an item that compresses like real data: random text, and attributes that all records share. Each KB
-- beyond the first adds both, so that all sizes compress about equally well.
local FIRST_TEXT_BYTES, FURTHER_TEXT_BYTES, RECORD_KEYS = 569, 730, 1e9
local record_text_bytes
local STATES = { "waiting", "sent", "loaded", "arrived", "cancelled", "accepted", "delayed", "complete" }
-- A batch writes the 25 keys after a random number, and appends that number to the file of keys.
local attribute_lists, batch_starts, keys_file = {}, {}, nil

local function prepare_records(keys_path, kilobytes, is_loading)
  letters, record_text_bytes = prepared[1], FIRST_TEXT_BYTES + (kilobytes - 1) * FURTHER_TEXT_BYTES
  local padding = (" "):rep((kilobytes - 1) * (1000 - FURTHER_TEXT_BYTES))
  for number = 1, 4096 do
    local each = {}
    for leg = 1, 12 do
      each[leg] = ('"status_of_the_delivery_leg_%d":{"S":"%s%s"}'):format(leg, STATES[math.random(#STATES)], leg == 1 and padding or "")
    end
    attribute_lists[number] = table.concat(each, ",")
  end
  if is_loading then
    keys_file = assert(io.open(keys_path, "a"))
    -- Several processes append to it.
    keys_file:setvbuf("line")
  else
    for start in io.lines(keys_path) do batch_starts[#batch_starts + 1] = tonumber(start) end
  end
end

local function record(key)
  local from = math.random(#letters - record_text_bytes)
  local text = letters:sub(from, from + record_text_bytes - 1)
  return ('{"id":{"S":"k%d"},"t":{"S":"%s"},%s}'):format(key, text, attribute_lists[math.random(#attribute_lists)])
end

local function record_batch()
  local start = math.random(RECORD_KEYS)
  keys_file:write(start .. "\n")
  return batch_of(function(number) return record(start + number) end)
end

local function loaded_key() return batch_starts[math.random(#batch_starts)] + math.random(25) end
local function with_loaded_key(fields) return function() return on_table(fields:format(loaded_key())) end end

-- The kinds "item …" use the tables of items.py, in which ten items share a partition key.
local PARTITION_ITEMS = 10
local items, partitions, item_bytes

local function any_number() return math.random(items) - 1 end
local function any_partition(format) return format:format(math.random(partitions) - 1) end

local function nth_key(number, prefix)
  return ('"id":{"S":"%s%010d"},"at":{"N":"%d"}'):format(prefix or "user", number % partitions, math.floor(number / partitions))
end

local function any_text()
  local length = math.floor((item_bytes - 47) / 4)
  local from = math.random(#letters - length)
  return letters:sub(from, from + length - 1)
end

local function put_of(key)
  local fields = '"Item":{%s,"visits":{"N":"0"},"name":{"S":"%s"},"street":{"S":"%s"},"city":{"S":"%s"},"notes":{"S":"%s"}}'
  return on_table(fields:format(key, any_text(), any_text(), any_text(), any_text()))
end

local ADD = ',"UpdateExpression":"ADD visits :one","ExpressionAttributeValues":{":one":{"N":"1"}}'
local function on_key(key, more) return on_table('"Key":{' .. key .. '}' .. more) end
local function on_any_key(more) return function() return on_key(nth_key(any_number()), more) end end

local function query_of(name, value, more)
  return on_table(('"KeyConditionExpression":"%s = :v","ExpressionAttributeValues":{":v":{"S":"%s"}}%s'):format(name, value, more))
end

local function any_query() return query_of("id", any_partition("user%010d"), "") end

local function first_items(partition, count)
  return { "Query", function() return query_of("id", partition, ',"ConsistentRead":true,"Limit":' .. count) end, count }
end

-- SDKs always send a token.
local function transaction_with_token()
  local puts, taken = {}, {}
  while #puts < 3 do
    local number = any_number()
    if not taken[number] then taken[number], puts[#puts + 1] = true, '{"Put":' .. put_of(nth_key(number)) .. '}' end
  end
  local fields = '{"ClientRequestToken":"%018d%018d","TransactItems":[%s]}'
  return fields:format(math.random(1e15), math.random(1e15), table.concat(puts, ","))
end

-- wrk does not say which request an answer belongs to. So a delete follows its put after about four requests of each
-- other client. These items have their own partitions, so that reads still find all of theirs.
local undeleted = {}
local function put_or_delete()
  if #undeleted > 2 * (settings.clients - 1) then return on_key(table.remove(undeleted, 1), ""), "DeleteItem" end
  undeleted[#undeleted + 1] = nth_key(any_number(), "gone")
  return put_of(undeleted[#undeleted])
end

-- Changes an item of compare_indexes.py, but not its keys in the indexes.
local function indexed_put()
  local number = any_number()
  local group, fields = number % partitions, '"Item":{%s,"a":{"S":"a%07d"},"b":{"S":"b%07d"},"c":{"S":"c%07d"},"notes":{"S":"%s%015d"}}'
  return on_table(fields:format(nth_key(number), group, group, group, ("0"):rep(230), math.random(1e14)))
end

-- The kinds "order …" expand a template, as orders.py does.
local PAGE, NOTE_BYTES, order = 20, 300, nil
local PLACEHOLDERS = {
  customer = function()
    order = (order + 1) % items
    return order % (items / PAGE)
  end,
  order = function() return order end,
  depot = function() return order % (items / PAGE / 2) end,
  cents = function() return math.random(1e4, 1e5 - 1) end,
  random = function() return math.random(1e8, 1e9 - 1) end,
  -- Servers delete an item five minutes after its expiry.
  due = function() return os.time() - 300 end,
  note = function()
    local from = math.random(#letters - NOTE_BYTES)
    return letters:sub(from, from + NOTE_BYTES - 1)
  end,
}

local function placeholder(name) return PLACEHOLDERS[name]() end

local function expanded()
  order = any_number()
  return (prepared[1]:gsub("%$(%l+)", placeholder))
end

-- Each order has one nested attribute `zip`, and no key has it.
local function orders_in(body)
  local count, at = -1, 0
  repeat count, at = count + 1, body:find('zip":', at + 1, true) until not at
  return count
end

-- Each has its operation, what makes a body, and optionally the number of items that an answer must have.
local KINDS = {
  ["item get_item"] = { "GetItem", on_any_key(""), 1 },
  ["item consistent_get_item"] = { "GetItem", on_any_key(',"ConsistentRead":true'), 1 },
  ["item put_item"] = { "PutItem", function() return put_of(nth_key(any_number())) end },
  ["item add_to_item"] = { "UpdateItem", on_any_key(ADD) },
  ["item add_to_one_item"] = { "UpdateItem", function() return on_key(nth_key(1), ADD) end },
  ["item query"] = { "Query", any_query, PARTITION_ITEMS },
  ["item transact_write_items"] = { "TransactWriteItems", transaction_with_token },
  ["item put_and_delete"] = { "PutItem", put_or_delete },
  ["item used_head"] = first_items("used-queue", 1),
  ["item fresh_head"] = first_items("fresh-queue", 1),
  ["item updated_partition"] = first_items("used-counter", PARTITION_ITEMS),
  ["item fresh_partition"] = first_items("fresh-counter", PARTITION_ITEMS),
  ["indexed puts"] = { "PutItem", indexed_put },
  ["table queries"] = { "Query", any_query },
  ["index queries"] = { "Query", function() return query_of("a", any_partition("a%07d"), ',"IndexName":"by-a"') end },
  ["signed GetItem"] = { "GetItem", nil, 1 },
  ["signed GetRecords"] = { "GetRecords" },
  ["signed PutItem"] = { "PutItem" },
  ["scans"] = { "Scan", function() return on_table('"TotalSegments":16,"Segment":' .. math.random(0, 15)) end },
  ["puts"] = { "PutItem", function() return on_table('"Item":' .. new_item()) end },
  ["batches"] = { "BatchWriteItem", function() return batch_of(new_item) end },
  ["gets"] = { "GetItem", get },
  ["large puts"] = { "PutItem", function() return on_table('"Item":' .. item(math.random(FIXED_KEYS), LARGE_BYTES)) end },
  ["large gets"] = { "GetItem", get },
  ["known gets"] = { "GetItem", function() return on_table(('"Key":{"id":{"S":"%d"}}'):format(math.random(KNOWN_KEYS))) end },
  ["known puts"] = { "PutItem", function() return on_table('"Item":' .. known_items(1)(1)) end },
  ["known batches"] = { "BatchWriteItem", function() return batch_of(known_items(25)) end },
  ["known transactions"] = { "TransactWriteItems", transaction },
  ["searches"] = { "SearchVectors", function() return prepared[math.random(#prepared)] end },
  ["record batches"] = { "BatchWriteItem", record_batch },
  ["record puts"] = { "PutItem", function() return on_table('"Item":' .. record(math.random(RECORD_KEYS))) end },
  ["record overwrites"] = { "PutItem", function() return on_table('"Item":' .. record(loaded_key())) end },
  ["record gets"] = { "GetItem", with_loaded_key('"Key":{"id":{"S":"k%d"}}') },
  ["record consistent gets"] = { "GetItem", with_loaded_key('"ConsistentRead":true,"Key":{"id":{"S":"k%d"}}') },
  ["record queries"] = {
    "Query", with_loaded_key('"KeyConditionExpression":"id = :id","ExpressionAttributeValues":{":id":{"S":"k%d"}}'),
  },
  ["record scans"] = { "Scan", with_loaded_key('"Limit":100,"ExclusiveStartKey":{"id":{"S":"k%d"}}') },
}

-- Answers with unprocessed or missing items have the status 200, but count as refused. Global, so that `done` can read it.
incomplete = 0

-- Returns a `delay` for wrk: the milliseconds until the next request is due, by a fixed schedule.
local function schedule(per_second)
  ffi.cdef("int clock_gettime(int clock, long *time);")
  local MONOTONIC, time, due = 1, ffi.new("long[2]"), nil
  return function()
    ffi.C.clock_gettime(MONOTONIC, time)
    local now = tonumber(time[0]) * 1e3 + tonumber(time[1]) / 1e6
    due = (due or now) + 1e3 / per_second
    return math.max(0, due - now)
  end
end

-- Returns this sender's counter of requests, in memory that clients.py reads during the flood.
local function shared_counter()
  ffi.cdef("int fileno(void *file); int64_t *mmap(void *at, size_t length, int rights, int flags, int file, long offset);")
  local READ_AND_WRITE, SHARED, file = 3, 1, assert(io.open(settings.counters, "r+"))
  local counters = ffi.C.mmap(nil, file:seek("end"), READ_AND_WRITE, SHARED, ffi.C.fileno(file), 0)
  file:close()
  return counters + tonumber(settings.sender)
end

-- Sends whole requests from a file, in which each ends with a zero byte.
local function signed_requests()
  local all, from = assert(io.open(settings.bodies, "rb")):read("*a"), 1
  while from <= #all do
    local zero = all:find("\0", from, true)
    prepared[#prepared + 1], from = all:sub(from, zero - 1), zero + 1
  end
  return function() return prepared[math.random(#prepared)] end
end

-- Gives each new body the headers of one signed request. Only a server with access keys would notice that.
local function new_requests(operation)
  for body in io.lines(settings.bodies) do prepared[#prepared + 1] = body end
  local each = {}
  local count = settings.kind == "large puts" and LARGE_BYTES + 50000 or 50000
  for number = 1, count do each[number] = string.char(96 + math.random(26)) end
  letters = settings.kind:find("^item") and prepared[1] or table.concat(each)
  if settings.kind:find("^record") then prepare_records(settings.keys, tonumber(settings.kilobytes), make_body == record_batch) end
  local first, second, third = settings.head:match("^(.*)OPERATION(.*content%-length: )0(.*)$")
  return function()
    local body, other_operation = make_body()
    return first .. (other_operation or operation) .. second .. #body .. third .. body
  end
end

local sent, next_request

function init(arguments)
  for _, argument in ipairs(arguments) do
    local name, value = argument:match("^(.-)=(.*)$")
    settings[name] = value
  end
  local rate, kind = tonumber(settings.rate), KINDS[settings.kind] or { assert(settings.kind:match("^order (.+)")), expanded }
  local answer_items = tonumber(settings.answer_items)
  if rate > 0 then delay = schedule(rate) end
  make_body, table_name = kind[2], settings.table
  items, item_bytes = tonumber(settings.items), tonumber(settings.item_bytes)
  partitions = math.floor(items / PARTITION_ITEMS)
  math.randomseed(tonumber(settings.seed))
  sent, next_request = shared_counter(), make_body and new_requests(kind[1]) or signed_requests()
  if kind[1] == "BatchWriteItem" then
    response = function(status, _, body)
      if status == 200 and body:find("PutRequest", 1, true) then incomplete = incomplete + 1 end
    end
  elseif answer_items > 0 then
    response = function(status, _, body)
      if status == 200 and orders_in(body) ~= answer_items then incomplete = incomplete + 1 end
    end
  elseif kind[3] and item_bytes > 0 then
    response = function(status, _, body)
      if status == 200 and #body < kind[3] * item_bytes then incomplete = incomplete + 1 end
    end
  end
end

function request()
  sent[0] = sent[0] + 1
  return next_request()
end

local only_thread
function setup(thread) only_thread = thread end

-- The last line of the output: served requests, failed ones, and then the duration and the latencies in microseconds.
function done(summary, latency)
  local errors = summary.errors
  local refused = errors.status + only_thread:get("incomplete")
  local failed = refused + errors.connect + errors.read + errors.write
  local figures = { summary.requests - refused, failed, summary.duration, math.floor(latency.mean) }
  for _, percent in ipairs({ 50, 90, 99, 99.9 }) do
    -- wrk gives 0 if the rank is beyond the last answer.
    local micros = latency:percentile(percent)
    figures[#figures + 1] = micros > 0 and micros or latency.max
  end
  print(table.concat(figures, " "), latency.max)
end
