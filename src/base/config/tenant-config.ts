// SPDX-License-Identifier: Apache-2.0
// Derives a tenant's configuration from its node's. A tenant inherits the limits and protocol settings, and nothing that names a topic,
// a user or an outside system: those parts of the file belong to `default`, unless they name the tenant.
import { DEFAULT_TENANT_NAME, splitQualifiedName } from '../tenant-name.ts'
import { sourcesOfTenant } from './authentication.ts'
import type { Config } from './schema.ts'

/** 'acme+ann' becomes 'ann' in acme, and is left out elsewhere. */
const usersOf = (tenant: string, names: readonly string[]): string[] =>
  names.map(splitQualifiedName).flatMap((user) => (user?.tenant === tenant ? user.name : []))

/** The anonymous clients and the certificates of a listener belong to the listener's own tenant. */
const LOGIN_REQUIRED = { allowAnonymous: false, identity: 'none' } as const

export const tenantConfig = (node: Config, tenant: string): Config => ({
  ...node,
  topic: [],
  archive: [],
  connector: [],
  link: [],
  tenant: [],
  mqtt: { ...node.mqtt, rewrite: [], autoSubscribe: [], session: [] },
  kafka: {
    ...node.kafka,
    listener: node.kafka.listener.map((row) => ({ ...row, ...LOGIN_REQUIRED })),
    clusterAdmins: usersOf(tenant, node.kafka.clusterAdmins),
    topic: rowsOf(node.kafka.topic, tenant),
  },
  amqp: { ...node.amqp, virtualHosts: ['/'] },
  rocketmq: { ...node.rocketmq, topic: rowsOf(node.rocketmq.topic, tenant) },
  tls: { ...node.tls, identity: 'none' },
  listener: node.listener.map((row) =>
    row.tenant === tenant ? { ...row, identity: row.identity ?? node.tls.identity } : { ...row, ...LOGIN_REQUIRED },
  ),
  security: { ...node.security, allowAnonymous: false, users: [], acl: [] },
  authentication: sourcesOfTenant(node.authentication, tenant),
})

/** Leaves out the views that belong to other tenants. */
export const defaultTenantConfig = (node: Config): Config => ({
  ...node,
  kafka: { ...node.kafka, topic: rowsOf(node.kafka.topic, DEFAULT_TENANT_NAME) },
  rocketmq: { ...node.rocketmq, topic: rowsOf(node.rocketmq.topic, DEFAULT_TENANT_NAME) },
})

const rowsOf = <Row extends { readonly tenant?: string }>(rows: readonly Row[], owner: string): readonly Row[] =>
  rows.filter(({ tenant = DEFAULT_TENANT_NAME }) => tenant === owner)
