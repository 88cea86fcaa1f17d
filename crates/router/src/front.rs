//! The front ends. They find out who calls, and translate requests for the layers below.
//!
//! | part | does |
//! |---|---|
//! | [`grpc`] | translates the gRPC calls; no other module uses their messages |
//! | [`dynamodb`] | the same for DynamoDB's protocol |

pub(crate) mod dynamodb;
pub(crate) mod grpc;
