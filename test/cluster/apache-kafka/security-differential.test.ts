// SPDX-License-Identifier: Apache-2.0
// ACLs, SCRAM credentials and client quotas behave as in Apache Kafka.
import { test } from 'node:test'
import { findCoordinator } from './differential/group-requests.ts'
import { Pair } from './differential/pair.ts'
import { clusterGrants, everyRequest, seededAcls } from './differential/permission-scripts.ts'
import { warmUp } from './differential/raw-requests.ts'
import { aclAdministration, credentials, loginOf, quotaValidation, seededQuotas, throttling } from './differential/security-scripts.ts'
import { errorCodes, Wire } from './differential/wire.ts'

const SEEDS = [1, 2]
const users = { admin: 'admin-secret', alice: 'alice-secret', root: 'root-secret' }

const settings = {
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  // The broker is anonymous to its controller.
  'super.users': 'User:admin;User:root;User:ANONYMOUS',
  'group.consumer.assignment.interval.ms': 0,
  'group.share.assignment.interval.ms': 0,
  // Kafka's first retention pass would delete the test's records, whose timestamps are old.
  'log.initial.task.delay.ms': 3_600_000,
}

const config = `
[kafka]
cluster_admins = ["admin"]
[security]
acl_default = "deny"
scram_iterations = 4096
users = [
  { user_name = "admin", password = "${users.admin}", superuser = true },
  { user_name = "root", password = "${users.root}", superuser = true },
  { user_name = "alice", password = "${users.alice}" },
]
`

test('permissions, credentials and quotas behave as in Apache Kafka', { timeout: 600_000 }, async (context) => {
  const login = loginOf('admin', users.admin)
  const pair = await Pair.start(context, { area: 'security', kafka: { users, settings }, robustmq: { config }, admin: login })
  const wire = new Wire(pair)
  const admin = await wire.connect('raw-admin', { user: 'admin', password: users.admin })
  const alice = await wire.connect('raw-alice', { user: 'alice', password: users.alice })
  const root = await wire.connect('raw-root', { user: 'root', password: users.root })
  await warmUp(pair)
  await admin.eventually(findCoordinator('g'), { view: errorCodes })

  await pair.script('ACL administration', () => aclAdministration(pair))
  await pair.script('credentials', () => credentials(pair))
  await pair.script('every request', () => everyRequest(pair, { admin, alice }))
  await pair.script('cluster grants', () => clusterGrants(pair, alice, root))
  for (const seed of SEEDS) await pair.script(`seeded ACLs ${seed}`, () => seededAcls(pair, { admin, alice }, seed))
  await pair.script('quota validation', () => quotaValidation(pair))
  await pair.script('throttling', () => throttling(pair, login))
  for (const seed of SEEDS) await pair.script(`seeded quotas ${seed}`, () => seededQuotas(pair, seed))
  pair.verify()
})
