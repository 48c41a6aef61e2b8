// SPDX-License-Identifier: Apache-2.0
// Derives a tenant's configuration from its node's. A tenant inherits the limits and protocol settings, and nothing that names a topic,
// a user or an outside system: those parts of the file belong to `default`, unless they name the tenant.
import { sourcesOfTenant } from './authentication.ts'
import type { Config } from './schema.ts'

export const tenantConfig = (node: Config, tenant: string): Config => ({
  ...node,
  topic: [],
  archive: [],
  connector: [],
  link: [],
  tenant: [],
  mqtt: { ...node.mqtt, rewrite: [], autoSubscribe: [], session: [] },
  kafka: { ...node.kafka, clusterAdmins: [], topic: [] },
  amqp: { ...node.amqp, virtualHosts: ['/'] },
  rocketmq: { ...node.rocketmq, topic: [] },
  tls: { ...node.tls, identity: 'none' },
  listener: node.listener.map((row) =>
    row.tenant === tenant ? { ...row, identity: row.identity ?? node.tls.identity } : { ...row, allowAnonymous: false, identity: 'none' },
  ),
  security: { ...node.security, allowAnonymous: false, users: [], acl: [] },
  authentication: sourcesOfTenant(node.authentication, tenant),
})
