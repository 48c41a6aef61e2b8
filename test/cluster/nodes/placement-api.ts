// SPDX-License-Identifier: Apache-2.0
// Reads placement through the admin API and `robustmq ctl`, and fills logs to known sizes.
import assert from 'node:assert/strict'
import type { GroupReplicas, ReplicaMove } from '#contract/client/cluster/replica-directory'
import { ADMIN_PASSWORD_SETTING, adminCall } from '../admin-call.ts'
import { Publisher } from '../publisher.ts'
import { ServerProcess } from '../server-process.ts'

export const MIB = 1024 * 1024
const PAYLOAD_BYTES = MIB / 4

export interface Member {
  readonly nodeId: number
  readonly state: string
  readonly drained?: string
  readonly roles?: readonly string[]
  readonly zone?: string
  readonly version?: string
  readonly commit?: string
  readonly build?: string
  readonly logBytes?: number
}

export type Location = Partial<GroupReplicas> & { readonly current: boolean; readonly partition?: number }

/** The `data` of a list. */
export async function listAt<Entry>(node: ServerProcess, path: string): Promise<readonly Entry[]> {
  const { status, body } = await adminCall<{ readonly data: readonly Entry[] }>(node, 'GET', path)
  assert.equal(status, 200, JSON.stringify(body))
  return body.data
}

export const movesAt = (node: ServerProcess): Promise<readonly ReplicaMove[]> => listAt(node, '/replica-moves')

export const locate = (node: ServerProcess, protocol: string, name: string, query = ''): Promise<readonly Location[]> =>
  listAt(node, `/locations/${protocol}/${encodeURIComponent(name)}${query}`)

export const memberAt = async (node: ServerProcess, id: number): Promise<Member | undefined> =>
  (await listAt<Member>(node, '/nodes')).find(({ nodeId }) => nodeId === id)

/** Runs a `robustmq ctl` command that must succeed, and returns its output. */
export async function ctlAt(node: ServerProcess, line: string): Promise<string> {
  const command = await ServerProcess.run([
    'ctl',
    ...line.split(' '),
    '--set',
    `http_port=${node.httpPort}`,
    '--set',
    ADMIN_PASSWORD_SETTING,
  ])
  assert.equal(await command.exited, 0, command.stderr)
  return command.stdout
}

/** Publishes about this much to 'load/name'. */
export async function fill(port: number, name: string, sizeMiB: number): Promise<Publisher> {
  const publisher = new Publisher(name, { qos: 1, window: 2, payloadBytes: PAYLOAD_BYTES })
  await publisher.connect(port)
  await publisher.untilAcknowledged((sizeMiB * MIB) / PAYLOAD_BYTES)
  publisher.stopping = true
  await publisher.untilAcknowledged(publisher.sent)
  publisher.destroy()
  return publisher
}
