"""The user's consumer in the recipe on child shards. With LISTS_ONCE, it has the fault that the recipe finds."""

import os


class Consumer:
    def __init__(self, streams, arn):
        self.streams, self.arn, self.iterators = streams, arn, {}

    def poll(self):
        if not (self.iterators and "LISTS_ONCE" in os.environ):
            for shard in self.streams.describe_stream(StreamArn=self.arn)["StreamDescription"]["Shards"]:
                if shard["ShardId"] not in self.iterators:
                    start = {"StreamArn": self.arn, "ShardId": shard["ShardId"], "ShardIteratorType": "TRIM_HORIZON"}
                    self.iterators[shard["ShardId"]] = self.streams.get_shard_iterator(**start)["ShardIterator"]
        # The table has one shard, so each stream shard is the child of the one before it.
        for shard, iterator in self.iterators.items():
            if iterator:
                page = self.streams.get_records(ShardIterator=iterator)
                self.iterators[shard] = page.get("NextShardIterator")
                return page["Records"]
        return []
