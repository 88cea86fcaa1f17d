//! What AWS's managed policies allow in DynamoDB.

use super::statements::Statements;
use crate::Place;

pub(super) const READ_STREAM: &str = "DescribeStream GetRecords GetShardIterator ListStreams";

/// The other policies of AWS that have a statement about DynamoDB.
const OTHERS: &str = "\
    AIDevOpsAgentAccessPolicy AIDevOpsAgentActionsPolicy AIOpsAssistantPolicy \
    AWSApplicationAutoscalingDynamoDBTablePolicy AWSAuditManagerServiceRolePolicy \
    AWSBackupFullAccess AWSBackupOperatorAccess AWSBackupServiceLinkedRolePolicyForBackup \
    AWSBackupServiceRolePolicyForBackup AWSBackupServiceRolePolicyForRestores \
    AWSCODAPermissionsBoundary AWSCloudTrail_FullAccess AWSCompromisedKeyQuarantineV4 \
    AWSConfigServiceRolePolicy AWSDataPipeline_FullAccess AWSDataPipeline_PowerUser AWSDenyAll \
    AWSElasticBeanstalkRoleWorkerTier AWSElasticBeanstalkWorkerTier \
    AWSFinOpsAgentServiceRolePolicy AWSGlueConsoleFullAccess \
    AWSGlueConsoleSageMakerNotebookFullAccess AWSIAMIdentityCenterAllowListForIdentityContext \
    AWSIoTRuleActions AWSMcpServiceActionsFullAccess AWSResilienceHubAsssessmentExecutionPolicy \
    AWSResilienceHubV2AssessmentExecutionPolicy AWSResourceExplorerServiceRolePolicy \
    AWSServiceRolePolicyForBackupRestoreTesting AWSSupportServiceRolePolicy \
    AWSThinkboxAWSPortalAdminPolicy AWSThinkboxAWSPortalGatewayPolicy \
    AWSThinkboxDeadlineResourceTrackerAccessPolicy AWSThinkboxDeadlineResourceTrackerAdminPolicy \
    AWSTrustedAdvisorServiceRolePolicy AWSWellArchitectedAgentResourceScanningServiceRolePolicy \
    AWS_ConfigRole AccessAnalyzerServiceRolePolicy AdministratorAccess-AWSElasticBeanstalk \
    AdministratorAccess-Amplify AmazonDataZoneEnvironmentRolePermissionsBoundary \
    AmazonDataZoneSageMakerEnvironmentRolePermissionsBoundary AmazonDevOpsGuruServiceRolePolicy \
    AmazonEC2RolePolicyForLaunchWizard AmazonEC2RoleforDataPipelineRole \
    AmazonElasticMapReduceforEC2Role AmazonLaunchWizardFullAccessV2 \
    AmazonRedshiftAllCommandsFullAccess AmazonSecurityLakePermissionsBoundary \
    AssuranceServiceRolePolicy CloudWatchApplicationInsightsFullAccess \
    CloudWatchAutomaticDashboardsAccess CloudWatchOmniAWSIntegrationPolicy \
    CloudWatchOmniAWSIntegrationPolicyV2 CloudwatchApplicationInsightsServiceLinkedRolePolicy \
    ComputeOptimizerServiceRolePolicy ConsoleFullAccessFromVercel \
    ConsoleViewOnlyAccessFromVercel DataScientist DatabaseAdministrator \
    DynamoDBReplicationServiceRolePolicy FinOpsAgentAgentPolicy IAMAuditRootUserCredentials \
    IAMCreateRootUserPassword IAMDeleteRootUserCredentials \
    ResourceGroupsTaggingAPITagUntagSupportedResources Route53RecoveryReadinessServiceRolePolicy \
    S3UnlockBucketPolicy SQSUnlockQueuePolicy SageMakerStudioAdminIAMDefaultExecutionPolicy \
    SageMakerStudioAdminIAMPermissiveExecutionPolicy \
    SageMakerStudioProjectUserRolePermissionsBoundary SageMakerStudioProjectUserRolePolicy \
    SageMakerStudioUserIAMDefaultExecutionPolicy SageMakerStudioUserIAMPermissiveExecutionPolicy \
    SecurityAudit ServiceQuotasFullAccess ServiceQuotasReadOnlyAccess SupportUser ViewOnlyAccess \
    WellArchitectedAgentResourceScanning";

pub(crate) enum Managed {
    Known(Statements),
    /// AWS's, with statements about DynamoDB that are not listed here.
    Unknown,
    /// Not one of AWS's.
    Custom,
}

/// Takes an ARN, or a name as SAM allows it.
pub(crate) fn of_aws(policy: &str, at: &Place) -> Managed {
    if policy.starts_with("arn:") && !policy.contains(":iam::aws:policy/") {
        return Managed::Custom;
    }
    let actions = match policy.rsplit('/').next().unwrap_or_default() {
        "AdministratorAccess"
        | "PowerUserAccess"
        | "AmazonDynamoDBFullAccess"
        | "AmazonDynamoDBFullAccess_v2"
        | "AmazonDynamoDBFullAccesswithDataPipeline" => "*",
        "AmazonDynamoDBReadOnlyAccess" => {
            "BatchGetItem Describe* List* GetAbacStatus GetItem GetResourcePolicy Query Scan \
             PartiQLSelect"
        }
        "ReadOnlyAccess" => {
            "BatchGet* Describe* Get* List* PartiQLSelect Query ReadDataForReplication Scan \
             SearchVectors"
        }
        "AWSLambdaDynamoDBExecutionRole" | "AWSLambdaInvocation-DynamoDB" => READ_STREAM,
        // AWS's list lacks these two, so their statements are unknown.
        "AWSLambdaFullAccess" | "AWSLambdaReadOnlyAccess" => return Managed::Unknown,
        name if OTHERS.split(' ').any(|it| it == name) => return Managed::Unknown,
        _ => return Managed::Known(Statements::default()),
    };
    Managed::Known(Statements::allowing(at, actions, &["*".to_owned()]))
}

/// The message for [`Managed::Unknown`].
pub(crate) fn unknown(shown: &str) -> String {
    format!("the statements of AWS's policy {shown} are not known here: write them into the role")
}
