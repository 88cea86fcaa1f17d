//! Client tokens: a transaction that is sent again has no second effect.
//!
//! Every shard of a transaction gets its token, with the write or the prepare, and checks it before
//! anything else. So the client's next attempt also recognises the locks of the first one, if a
//! router has died between them.
//!
//! | the token | answer |
//! |---|---|
//! | is new, or expired | the transaction continues |
//! | belongs to a prepared transaction | [`TokenUse::Pending`] |
//! | belongs to a committed one | [`TokenUse::Committed`] |
//! | came with other contents | [`TokenUse::Mismatch`] |
//!
//! A cancelled transaction frees its token. The token of a committed one expires after
//! [`limits::TOKEN_MILLIS`], by the clocks of the log entries.
//!
//! Each new token pays for the removal of expired ones: it looks at the next few tokens after a
//! cursor. So there are never many more tokens than valid ones, and no memory is needed.

use std::collections::BTreeSet;

use bytes::Bytes;
use model::{Decision, Token, TokenUse, TransactionId, limits};
use storage::keys::{self, Key};
use storage::meta::TokenRecord;

use super::apply::Step;
use super::error::{Broken, damaged};

/// How many tokens each new token looks at.
const LOOKED_AT: usize = 4;

impl Step<'_> {
    /// How another transaction has used the token, if one has.
    pub(super) fn token_use(
        &self,
        token: Option<Token>,
        transaction: TransactionId,
    ) -> Result<Option<TokenUse>, Broken> {
        self.token_use_except(token, Some(transaction))
    }

    /// How any transaction has used the token, if one has.
    pub(super) fn any_token_use(&self, token: Option<Token>) -> Result<Option<TokenUse>, Broken> {
        self.token_use_except(token, None)
    }

    fn token_use_except(
        &self,
        token: Option<Token>,
        except: Option<TransactionId>,
    ) -> Result<Option<TokenUse>, Broken> {
        let Some(token) = token else { return Ok(None) };
        let Some(record) = self.token(&self.token_key(token.hash))? else {
            return Ok(None);
        };
        if self.is_expired(&record) || Some(record.transaction) == except {
            return Ok(None);
        }
        Ok(Some(match record.ended_millis {
            _ if record.contents != token.contents => TokenUse::Mismatch,
            None => TokenUse::Pending(record.transaction),
            Some(_) => TokenUse::Committed(record.transaction),
        }))
    }

    /// Remembers the token of a transaction that is now prepared, or committed if `ended`.
    pub(super) fn take_token(
        &mut self,
        token: Option<Token>,
        transaction: TransactionId,
        ended: bool,
    ) -> Result<(), Broken> {
        let Some(Token { hash, contents }) = token.filter(|_| !mutant!(TokenForgotten)) else {
            return Ok(());
        };
        let record = TokenRecord {
            transaction,
            contents,
            ended_millis: ended.then_some(self.now_millis),
        };
        self.replace_token(&self.token_key(hash), Some(&record))?;
        self.remove_expired_tokens()
    }

    /// The transaction of the token is decided.
    pub(super) fn end_token(&mut self, hash: u128, decision: Decision) -> Result<(), Broken> {
        let at = self.token_key(hash);
        let Some(record) = self.token(&at)? else {
            return Ok(());
        };
        let committed = decision == Decision::Committed || mutant!(CancelledTokenStays);
        let ended = committed.then_some(TokenRecord {
            ended_millis: Some(self.now_millis),
            ..record
        });
        self.replace_token(&at, ended.as_ref())
    }

    fn is_expired(&self, record: &TokenRecord) -> bool {
        let ended = record.ended_millis;
        ended.is_some_and(|ended| self.now_millis.saturating_sub(ended) > limits::TOKEN_MILLIS)
    }

    /// Looks at the next tokens after the cursor, in a circle.
    fn remove_expired_tokens(&mut self) -> Result<(), Broken> {
        let mut range = keys::tokens(self.shard, self.generation);
        range.start = self.token_key(self.meta.next_token).to_vec();
        // The batch has the changes that are not in the store yet. How much is in the batch must
        // not affect the result.
        let mut next = BTreeSet::new();
        for entry in self.store.view().scan(&range) {
            let (key, _) = entry?;
            if self.batch.get(&key) != Some(None) {
                next.insert(key);
            }
            if next.len() == LOOKED_AT {
                break;
            }
        }
        next.extend(self.batch.keys(&range).take(LOOKED_AT).cloned());
        let next: Vec<Bytes> = next.into_iter().take(LOOKED_AT).collect();
        for at in &next {
            let record = self.token(at)?;
            if record.is_some_and(|record| self.is_expired(&record)) {
                self.replace_token(at, None)?;
            }
        }
        self.meta.next_token = match next.last().map(|last| Key::decode(last)) {
            Some(Ok(Key::Token { hash, .. })) if next.len() == LOOKED_AT => hash.wrapping_add(1),
            _ => 0,
        };
        Ok(())
    }

    fn token(&self, at: &[u8]) -> Result<Option<TokenRecord>, Broken> {
        let record = self.stored(at)?;
        let record = record
            .map(|record| TokenRecord::decode(&record))
            .transpose();
        Ok(record.map_err(|error| damaged(self.shard, &error))?)
    }

    fn replace_token(&mut self, at: &Bytes, new: Option<&TokenRecord>) -> Result<(), Broken> {
        let old = self.stored(at)?;
        self.put_record(at.clone(), old.as_deref(), new.map(TokenRecord::encode));
        Ok(())
    }

    fn token_key(&self, hash: u128) -> Bytes {
        let key = Key::Token {
            shard: self.shard,
            generation: self.generation,
            hash,
        };
        key.encode()
    }
}
