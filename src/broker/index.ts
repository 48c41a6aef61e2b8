// SPDX-License-Identifier: Apache-2.0

export { PAYLOAD, PAYLOAD_FORM, payloadIn } from './admin/payload-admin.ts'
export type { ExportRange } from './admin/topic-export.ts'
export { EXPORT_QUERY, exportRangeOf } from './admin/transfer-admin.ts'
export type { Backlogs } from './backlog/backlogs.ts'
export { Broker } from './broker.ts'
export type { ClientScope, PayloadVerdict, ScopeClient, Verdict } from './client/client-scope.ts'
export type { ClientScopes } from './client/client-scopes.ts'
export { withMeteredReads } from './client/metered-reads.ts'
export type { ResourceKind } from './client/permission-cache.ts'
export { type SaslDeps, SaslLogin, type SaslPeer } from './client/sasl-login.ts'
export { claimOfMessage, readBearer } from './client/sasl-message.ts'
export type { BrokerDeps, MessagingServices, NetworkServices, Observers, SharedServices } from './compose.ts'
export type { ClientInspector, ConnectionDetail, DeliveryQuestion, Finding, ProbeRequest } from './connection/client-inspector.ts'
export { ConnectionDirectory } from './connection/connection-directory.ts'
export type { ClientConnection, ConnectionRegistry } from './connection/connection-registry.ts'
export { CONNECTION_FIELDS, CONNECTION_QUERY } from './connection/connections-admin.ts'
export type { Destinations } from './connection/hand-over.ts'
export { type Departing, type HandOverFailure, type HandOvers, TENANT_UNAVAILABLE } from './connection/hand-over.ts'
export { counted, FINDING, listed, quoted, similarName } from './diagnosis/finding-text.ts'
export { CertificateFiles } from './listener/certificate-files.ts'
export { CertificateWatch } from './listener/certificate-watch.ts'
export { ListenerTraffic } from './listener/listener-traffic.ts'
export type { ClusterDeps } from './membership.ts'
export type { SessionEndReason } from './metric/client-history.ts'
export { DeliverySample } from './metric/delivery-sample.ts'
export { createListenerMetrics } from './metric/listener-metrics.ts'
export type { DisconnectCause } from './metric/operation-metrics.ts'
export { RefusalLog } from './metric/refusal-log.ts'
export { TrafficRate } from './metric/traffic-rate.ts'
export type { Congestible } from './network/backpressure.ts'
export type { ClientWindow, SessionClient } from './network/connected-clients.ts'
export { DeadlineWheel, type Expiring } from './network/deadline-wheel.ts'
export type { Flushable } from './network/flush-queue.ts'
export { InputSpool, type SpoolOwner } from './network/input-spool.ts'
export { MemoryPool, type PoolUser } from './network/memory-pool.ts'
export type { Stallable } from './network/write-stall.ts'
export type { BrokerServices, Endpoint, Frontend, Protocol, ProtocolFactory } from './protocol.ts'
export { acceptsClients } from './protocol-listeners.ts'
export { QuotaExchange } from './quota/quota-exchange.ts'
export type { LogSize } from './quota/quota-keys.ts'
export { QuotaMonitor, quotaProblem } from './quota/quota-monitor.ts'
export type { TenantQuota } from './quota/tenant-quota.ts'
export { tenantUsage } from './quota/usage-admin.ts'
export { registryRoutes } from './registry/registry-routes.ts'
export { Access } from './security/access.ts'
export type { AccessChecker, AccessRequest } from './security/access-checker.ts'
export type { Principal } from './security/access-rule.ts'
export {
  type AclBinding,
  AclBindings,
  type AclOperation,
  type AclResourceType,
  ANONYMOUS_USER,
  type BindingVerdict,
  sampleNameOf,
} from './security/acl-bindings.ts'
export type { Exchange } from './security/authenticator.ts'
export { BanList } from './security/ban-list.ts'
export { expandVariables, GrantIndex, Grants, type Permission, patternOf } from './security/grants.ts'
export { type Dropped, type LoginClient, SLOW_LOGIN_MS } from './security/login-queue.ts'
export { LoginThrottle } from './security/login-throttle.ts'
export { obstacleToOverride, type StoredRule } from './security/managed-security.ts'
export {
  emptyRecord,
  PERMISSIONS_ORDER,
  type PermissionRecord,
  type TopicPermission,
  type VhostPermission,
} from './security/permission-record.ts'
export {
  checkGrant,
  type PermissionService,
  RECORD_BYTES_MAX,
  type RecordEdit,
  type UserPermission,
  withPermission,
  withTopicPermission,
} from './security/permission-service.ts'
export { escapeLevel, IMPLIED_QOS, swapSeparators, TOPIC_EXCHANGE, TOPIC_VHOST } from './security/resource-names.ts'
export { type AccountStatus, type LoginStep, type LoginVerdict, Security } from './security/security.ts'
export { type SecuritySettings, securitySettings } from './security/security-settings.ts'
export { USER_SECRETS } from './security/stored-user.ts'
export type { Claim, TenantClaims } from './security/tenant-claims.ts'
export type { User, UserChange, UserService } from './security/user-service.ts'
export { type Account, signingKeyOfAccount, type UserEntry } from './security/user-table.ts'
export { compareKeys, mergePages, type PageOrder } from './service/merged-page.ts'
export { topicRescue } from './service/topic-rescue.ts'
export { undecidedAcls } from './service/undecided-acls.ts'
export { BrokerEvents } from './system/events.ts'
export { isSystemFilter } from './system/sys-topics.ts'
export type { MessageSpans } from './telemetry/message-spans.ts'
export { traceparentIn } from './telemetry/trace-property.ts'
export { grantCheck, grantProblem, isGranted, revocationProblem } from './tenant/archive-grants.ts'
export { FileTenants } from './tenant/file-tenants.ts'
export type { BrokerTenancy } from './tenant/tenancy.ts'
export { tableEffects } from './tenant/tenant-effects.ts'
export { TenantEraser } from './tenant/tenant-eraser.ts'
export { type TenantInstance, TenantInstances } from './tenant/tenant-instances.ts'
export { migrateTenants, tenantFileEdits } from './tenant/tenant-migration.ts'
export { TenantNotices } from './tenant/tenant-notices.ts'
export { storedTenantNames, TENANTS_TABLE, TenantTable } from './tenant/tenant-table.ts'
export { tenantRoutes } from './tenant/tenants-admin.ts'
export type { Direction, PacketSink, PacketSummary, TracedConnection } from './trace/packet-traces.ts'
export { clipped, fieldsText, payloadStart, type ShownFields, shownAsTheyAre } from './trace/trace-text.ts'
