// SPDX-License-Identifier: Apache-2.0
// Public interface of the meta layer.

export type { TenantMeta, TenantUsage } from '#contract/client/tenant-meta'
export { AppliedSignal } from './applied-signal.ts'
export type { ClusterVersions } from './cluster-versions.ts'
export type { GroupIdentity, MetaGroupKind } from './codec/applied-codec.ts'
export { isClusterSpecificKey, META_RANGE } from './codec/key.ts'
export { HISTORY_RESET_KEY } from './codec/kv-codec.ts'
export { BrokerNodes } from './controller/broker-nodes.ts'
export { beginExpiryHold, ClockCheckpoints } from './controller/clock/clock-checkpoints.ts'
export { ClockSync, type ClockSyncView } from './controller/clock/clock-sync.ts'
export { ClusterClock } from './controller/clock/cluster-clock.ts'
export { SteadyClockSync } from './controller/clock/steady-clock-sync.ts'
export { Controller } from './controller/controller.ts'
export { LogReadiness } from './controller/log-readiness.ts'
export { NodeProfiles } from './controller/node-profiles.ts'
export { AssignedMembership, type LogSettings } from './controller/placement/assigned-membership.ts'
export { ClusterReplicas, type LocalGroups } from './controller/placement/cluster-replicas.ts'
export { DiskSurvey, type LocalLogSizes } from './controller/placement/disk-survey.ts'
export { ManualPlacement, type ManualPlacementOptions } from './controller/placement/manual-placement.ts'
export { MoveRate } from './controller/placement/move-rate.ts'
export { PlacedRoutes } from './controller/placement/placed-routes.ts'
export { PlacementPlanner } from './controller/placement/placement-planner.ts'
export { type KnownGroup, PlacementTable } from './controller/placement/placement-table.ts'
export { restorePlacement } from './controller/placement/restored-placement.ts'
export { RestoredCluster, recordRestore } from './controller/restored-cluster.ts'
export { Roster } from './controller/roster.ts'
export { GroupSplits } from './controller/split/group-splits.ts'
export { metaLoadProbe } from './controller/split/meta-load.ts'
export { SplitAdvisor } from './controller/split/split-advisor.ts'
export type { Splitters } from './controller/split/split-driver.ts'
export { splitRoutes } from './controller/split/splits-admin.ts'
export { StripeBootstrap } from './controller/stripe-bootstrap.ts'
export { trialRoutes } from './controller/trial-admin.ts'
export { upgradeRoutes } from './controller/upgrade/upgrade-admin.ts'
export { UpgradeFinalizer } from './controller/upgrade/upgrade-finalizer.ts'
export { UsedTokens } from './controller/used-tokens.ts'
export type { AddedGroup } from './group-catalogue.ts'
export { createMetaMachine } from './machine/create.ts'
export { MetaObjectCounter } from './meta-object-counter.ts'
export {
  cataloguedLogOf,
  keysOfMetaGroup,
  metaIndexOf,
  RestoredItem,
  RestoredMeta,
  RestoredTable,
  receiptsOfMetaGroup,
  skipDelayedIds,
  skipProducerIds,
  skipSessionEpochs,
  storedEntries,
  storedValues,
  tenantOfItem,
} from './meta-snapshot.ts'
export { PROGRAM_VERSION, type ProgramVersion } from './program-version.ts'
export { ClusterKvClient } from './remote/cluster-kv-client.ts'
export { type AdmissionAccess, admitEngine } from './remote/engine-admission.ts'
export { claimRestoredLogs, type RestoredLogs, type RestoreSource, readRestoreOrigin, reservationPairs } from './remote/restored-engine.ts'
export { RpcAdminClient } from './remote/rpc-admin-client.ts'
export { RpcKvClient } from './remote/rpc-kv-client.ts'
export { RpcRejoinClient } from './remote/rpc-rejoin-client.ts'
export { rewindMeta } from './rewind.ts'
export { ClusterGroups, type ClusterGroupsOptions } from './service/group/cluster-groups.ts'
export { isDeletionMarker } from './service/group/group-slot.ts'
export { LocalGroup } from './service/group/local-group.ts'
export { kvRpcService } from './service/kv/kv-rpc.ts'
export { type AdministeredGroup, type AdministeredLogGroup, AdminService } from './service/member/admin-service.ts'
export { CREATED_KEY } from './service/member/installation.ts'
export { LineageService } from './service/member/lineage-service.ts'
export { type AddressBook, MemberDirectory } from './service/member/member-directory.ts'
export { RemovalWatch } from './service/member/removal-watch.ts'
export { type MetaGroups, MetaService } from './service/meta-service.ts'
export type { ProposalWaiter, Proposer } from './service/proposer.ts'
export { idOfKey, keyIdOf, readKeyFile } from './service/secret/key-file.ts'
export { KeyRing } from './service/secret/key-ring.ts'
export { readerOf, SecretTables } from './service/secret/secret-tables.ts'
export { completeSplits, groupsImpliedBy, type ReplayedGroup, storedGroupCount } from './service/split/restored-splits.ts'
export type { StoredSettings } from './service/tenant/stored-settings.ts'
export { ADMIN_SERVICE } from './wire/admin-wire.ts'
export { KV_SERVICE } from './wire/kv-wire.ts'
