//! Operations on tables, and the state of the cluster.

use api::v1;

use crate::retry_policy::Kind;
use crate::{Client, Error};

impl Client {
    /// Creates a table and waits until it is available.
    pub async fn create_table(
        &self,
        name: &str,
        shards: u32,
        replicas: u32,
    ) -> Result<v1::TableDescription, Error> {
        let message = v1::CreateTableRequest {
            name: name.to_owned(),
            shards,
            replicas,
            partition_key: None,
            sort_key: None,
        };
        self.create_table_with(message).await
    }

    /// Creates a table whose items have attributes, with these key attributes. Waits until it is
    /// available.
    pub async fn create_table_with(
        &self,
        message: v1::CreateTableRequest,
    ) -> Result<v1::TableDescription, Error> {
        self.admin(Kind::Once, |attempt| {
            let request = attempt.request(message.clone());
            async move { attempt.tables().create_table(request).await }
        })
        .await
    }

    /// Deletes a table with all its data, and waits until it is gone.
    ///
    /// [`api::Reason::TableNotReady`] means that the deadline passed first. The deletion then
    /// continues in the background.
    pub async fn delete_table(&self, name: &str) -> Result<(), Error> {
        let message = v1::DeleteTableRequest {
            name: name.to_owned(),
        };
        let answer = self.admin(Kind::Once, |attempt| {
            let request = attempt.request(message.clone());
            async move { attempt.tables().delete_table(request).await }
        });
        answer.await.map(|_| ())
    }

    /// Returns a table's shards and the placement of their replicas.
    pub async fn describe_table(&self, name: &str) -> Result<v1::TableDescription, Error> {
        self.describe(name, false).await
    }

    /// Like [`describe_table`](Self::describe_table), but also compares content hashes of all
    /// replicas, which reads all data of the table.
    pub async fn verify_table(&self, name: &str) -> Result<v1::TableDescription, Error> {
        self.describe(name, true).await
    }

    async fn describe(&self, name: &str, verify: bool) -> Result<v1::TableDescription, Error> {
        let message = v1::DescribeTableRequest {
            name: name.to_owned(),
            verify,
        };
        self.admin(Kind::Read, |attempt| {
            let request = attempt.request(message.clone());
            async move { attempt.tables().describe_table(request).await }
        })
        .await
    }

    /// Lists all tables, sorted by name. Fetches further pages as needed and returns them as one.
    pub async fn list_tables(&self) -> Result<v1::ListTablesResponse, Error> {
        let mut all = v1::ListTablesResponse::default();
        let mut after = String::new();
        loop {
            let message = v1::ListTablesRequest { after, limit: 0 };
            let answer = self.admin(Kind::Read, |attempt| {
                let request = attempt.request(message.clone());
                async move { attempt.tables().list_tables(request).await }
            });
            let page = answer.await?;
            all.tables.extend(page.tables);
            all.held_names.extend(page.held_names);
            (all.cluster_id, all.data_nodes) = (page.cluster_id, page.data_nodes);
            if !page.outdated.is_empty() {
                all.outdated = page.outdated;
            }
            // A page that makes no progress would otherwise be requested forever.
            if page.next.is_empty() || page.next == message.after {
                return Ok(all);
            }
            after = page.next;
        }
    }

    /// Returns the cluster's id and the number of its data nodes. Unlike [`status`](Self::status), it
    /// needs only the right `read`.
    pub async fn cluster(&self) -> Result<(String, usize), Error> {
        let page = self.empty_page().await?;
        if !page.cluster_id.is_empty() && page.data_nodes > 0 {
            return Ok((page.cluster_id, page.data_nodes as usize));
        }
        // The router is starting.
        let status = self.status().await?;
        Ok((status.cluster_id, status.nodes.len()))
    }

    /// Returns the routers, the data nodes, and the shards that currently can't serve all requests.
    pub async fn status(&self) -> Result<v1::StatusResponse, Error> {
        self.admin(Kind::Read, |attempt| {
            let request = attempt.request(v1::StatusRequest {});
            async move { attempt.cluster().status(request).await }
        })
        .await
    }

    /// Returns the busiest tables, shards, access keys and partition keys of the last seconds, at all
    /// routers. Each list has up to `limit` rows: at most 100, and 0 means 10.
    pub async fn top(&self, limit: u32) -> Result<v1::TopResponse, Error> {
        self.admin(Kind::Read, |attempt| {
            let request = attempt.request(v1::TopRequest {
                limit,
                only_this_router: false,
            });
            async move { attempt.cluster().top(request).await }
        })
        .await
    }

    /// Lists all data nodes that are members, and forgotten ones that still have replicas in a
    /// table's placement.
    pub async fn list_nodes(&self) -> Result<Vec<v1::NodeDescription>, Error> {
        let answer = self.admin(Kind::Read, |attempt| {
            let request = attempt.request(v1::ListNodesRequest {});
            async move { attempt.cluster().list_nodes(request).await }
        });
        answer.await.map(|answer| answer.nodes)
    }

    /// Makes the backup store of the router that answers the cluster's store. Routers refuse every
    /// other store from then on.
    pub async fn adopt_backup_store(&self) -> Result<v1::AdoptBackupStoreResponse, Error> {
        self.admin(Kind::Once, |attempt| {
            let request = attempt.request(v1::AdoptBackupStoreRequest {});
            async move { attempt.cluster().adopt_backup_store(request).await }
        })
        .await
    }

    /// Moves the clock by which backups expire forward to a time that has really passed, in
    /// milliseconds since the Unix epoch. Without a time, only reads the clock.
    pub async fn advance_retention_clock(
        &self,
        to_millis: Option<u64>,
    ) -> Result<v1::AdvanceRetentionClockResponse, Error> {
        self.admin(to_millis.map_or(Kind::Read, |_| Kind::Once), |attempt| {
            let request = attempt.request(v1::AdvanceRetentionClockRequest { to_millis });
            async move { attempt.cluster().advance_retention_clock(request).await }
        })
        .await
    }

    /// Turns the encryption of backups off, or on with the routers' last key.
    pub async fn set_backup_encryption(
        &self,
        is_on: bool,
    ) -> Result<v1::SetBackupEncryptionResponse, Error> {
        self.admin(Kind::Once, |attempt| {
            let request = attempt.request(v1::SetBackupEncryptionRequest { off: !is_on });
            async move { attempt.cluster().set_backup_encryption(request).await }
        })
        .await
    }

    /// One page of the archives in the backup store, with the keys that they need. `after` is empty,
    /// or the field `next` of the last page.
    pub async fn list_backup_keys(&self, after: &str) -> Result<v1::ListBackupKeysResponse, Error> {
        self.admin(Kind::Read, |attempt| {
            let after = after.to_owned();
            let request = attempt.request(v1::ListBackupKeysRequest { after });
            async move { attempt.cluster().list_backup_keys(request).await }
        })
        .await
    }

    /// One page of the backups and histories that may have data which was deleted before a time, in
    /// milliseconds since the Unix epoch. `after` is empty, or the field `next` of the last page.
    pub async fn list_backup_ends(
        &self,
        before_millis: u64,
        after: &str,
    ) -> Result<v1::ListBackupEndsResponse, Error> {
        self.admin(Kind::Read, |attempt| {
            let request = attempt.request(v1::ListBackupEndsRequest {
                before_millis,
                after: after.to_owned(),
            });
            async move { attempt.cluster().list_backup_ends(request).await }
        })
        .await
    }

    /// Says what [`Self::delete_backup_files`] would delete, or fails as that would.
    pub async fn examine_backup_files(
        &self,
        path: &str,
    ) -> Result<v1::DeleteBackupFilesResponse, Error> {
        self.backup_files(Kind::Read, path).await
    }

    /// Deletes a backup, a history or a catalogue by its path in the backup store. Repeat the call
    /// while its response has `remains`.
    pub async fn delete_backup_files(
        &self,
        path: &str,
    ) -> Result<v1::DeleteBackupFilesResponse, Error> {
        self.backup_files(Kind::Write, path).await
    }

    async fn backup_files(
        &self,
        kind: Kind,
        path: &str,
    ) -> Result<v1::DeleteBackupFilesResponse, Error> {
        self.admin(kind, |attempt| {
            let request = attempt.request(v1::DeleteBackupFilesRequest {
                path: path.to_owned(),
                dry_run: kind == Kind::Read,
            });
            async move { attempt.cluster().delete_backup_files(request).await }
        })
        .await
    }

    /// Frees a name that is held for a table which ZooKeeper has lost. Destroys nothing.
    pub async fn free_name(&self, name: &str) -> Result<v1::FreeNameResponse, Error> {
        self.admin(Kind::Write, |attempt| {
            let name = name.to_owned();
            let request = attempt.request(v1::FreeNameRequest { name });
            async move { attempt.cluster().free_name(request).await }
        })
        .await
    }

    /// Forgets a data node that will never return. Fails while the node is alive.
    pub async fn forget_node(&self, node: &str) -> Result<v1::ForgetNodeResponse, Error> {
        let message = v1::ForgetNodeRequest {
            node: node.to_owned(),
        };
        self.admin(Kind::Once, |attempt| {
            let request = attempt.request(message.clone());
            async move { attempt.cluster().forget_node(request).await }
        })
        .await
    }

    /// Has all replicas of a data node move to other nodes, or ends that. Returns at once.
    pub async fn drain_node(&self, node: &str, undo: bool) -> Result<v1::DrainNodeResponse, Error> {
        let message = v1::DrainNodeRequest {
            node: node.to_owned(),
            undo,
        };
        self.admin(Kind::Read, |attempt| {
            let request = attempt.request(message.clone());
            async move { attempt.cluster().drain_node(request).await }
        })
        .await
    }

    /// Has data nodes erase deleted data from their files at full speed. Returns at once.
    pub async fn erase_deleted(
        &self,
        message: &v1::EraseDeletedRequest,
    ) -> Result<v1::EraseDeletedResponse, Error> {
        self.admin(Kind::Read, |attempt| {
            let request = attempt.request(message.clone());
            async move { attempt.cluster().erase_deleted(request).await }
        })
        .await
    }

    /// Asks whether the cluster keeps serving without some machines.
    pub async fn ok_to_stop(
        &self,
        message: &v1::OkToStopRequest,
    ) -> Result<v1::OkToStopResponse, Error> {
        self.admin(Kind::Read, |attempt| {
            let request = attempt.request(message.clone());
            async move { attempt.cluster().ok_to_stop(request).await }
        })
        .await
    }

    /// Ends the hold that [`ok_to_stop`](Self::ok_to_stop) gave to this owner.
    pub async fn release_hold(&self, owner: &str) -> Result<v1::ReleaseHoldResponse, Error> {
        let message = v1::ReleaseHoldRequest {
            owner: owner.to_owned(),
        };
        self.admin(Kind::Read, |attempt| {
            let request = attempt.request(message.clone());
            async move { attempt.cluster().release_hold(request).await }
        })
        .await
    }

    /// Has all routers refuse an access key for good.
    pub async fn revoke_key(
        &self,
        message: &v1::RevokeKeyRequest,
    ) -> Result<v1::RevokeKeyResponse, Error> {
        self.admin(Kind::Read, |attempt| {
            let request = attempt.request(message.clone());
            async move { attempt.cluster().revoke_key(request).await }
        })
        .await
    }

    /// Has a shard's replica move from one data node to another. Returns once the move is recorded.
    pub async fn move_replica(
        &self,
        table: &str,
        shard: u32,
        from: &str,
        to: &str,
    ) -> Result<(), Error> {
        let message = v1::MoveReplicaRequest {
            table: table.to_owned(),
            shard,
            from_node: from.to_owned(),
            to_node: to.to_owned(),
        };
        let answer = self.admin(Kind::Once, |attempt| {
            let request = attempt.request(message.clone());
            async move { attempt.cluster().move_replica(request).await }
        });
        answer.await.map(drop)
    }

    /// Replaces a shard by two, and waits for them. The upper one begins at the hash `at`, or else
    /// gets half of the bytes. Safe to repeat.
    pub async fn split_shard(
        &self,
        table: &str,
        shard: u32,
        at: Option<u64>,
    ) -> Result<v1::SplitShardResponse, Error> {
        self.admin(Kind::Once, |attempt| {
            let table = table.to_owned();
            let request = attempt.request(v1::SplitShardRequest { table, shard, at });
            async move { attempt.cluster().split_shard(request).await }
        })
        .await
    }

    /// The id under which the cluster writes its backups.
    pub async fn backup_cluster(&self) -> Result<String, Error> {
        match self.empty_page().await?.backup_cluster_id {
            id if id.is_empty() => Ok(self.cluster().await?.0),
            id => Ok(id),
        }
    }

    async fn empty_page(&self) -> Result<v1::ListTablesResponse, Error> {
        let answer = self.admin(Kind::Read, |attempt| {
            // No name follows this one.
            let request = attempt.request(v1::ListTablesRequest {
                after: "~".to_owned(),
                limit: 1,
            });
            async move { attempt.tables().list_tables(request).await }
        });
        answer.await
    }

    /// Shows an unfinished transaction. With `commit`, it also commits or cancels it, unless that
    /// contradicts a shard.
    pub async fn transaction(
        &self,
        id: &str,
        commit: Option<bool>,
    ) -> Result<v1::TransactionResponse, Error> {
        let kind = commit.map_or(Kind::Read, |_| Kind::Once);
        self.admin(kind, |attempt| {
            let request = attempt.request(v1::TransactionRequest {
                id: id.to_owned(),
                commit,
            });
            async move { attempt.cluster().transaction(request).await }
        })
        .await
    }

    /// Replaces a shard that has lost its majority for good by a new shard with the data of its
    /// replica on one node. **Confirmed writes that this replica lacks are lost.** Safe to repeat.
    pub async fn recover_shard(
        &self,
        table: &str,
        shard: u32,
        from: &str,
    ) -> Result<v1::RecoverShardResponse, Error> {
        let message = v1::RecoverShardRequest {
            table: table.to_owned(),
            shard,
            from_node: from.to_owned(),
            accept_wrong_content: false,
        };
        self.recover_shard_with(message).await
    }

    /// Compares what [`Self::recover_shard`] would keep of a table's lost shards with the backup
    /// store. Changes nothing.
    pub async fn compare_survivors(
        &self,
        message: v1::CompareSurvivorsRequest,
    ) -> Result<v1::CompareSurvivorsResponse, Error> {
        self.admin(Kind::Read, |attempt| {
            let request = attempt.request(message.clone());
            async move { attempt.cluster().compare_survivors(request).await }
        })
        .await
    }

    /// [`Self::recover_shard`] with all options.
    pub async fn recover_shard_with(
        &self,
        message: v1::RecoverShardRequest,
    ) -> Result<v1::RecoverShardResponse, Error> {
        self.admin(Kind::Once, |attempt| {
            let request = attempt.request(message.clone());
            async move { attempt.cluster().recover_shard(request).await }
        })
        .await
    }
}
