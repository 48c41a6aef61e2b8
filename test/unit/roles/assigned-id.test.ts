// SPDX-License-Identifier: Apache-2.0
// Which configurations leave the node id to the cluster, and which keep the default of 1.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { type AddressInfo, connect, createServer } from 'node:net'
import { test } from 'node:test'
import { VERSION_FLOOR } from '#base/compatibility/releases'
import { loadConfig } from '#base/config/load'
import { ASSIGNED_ENGINES_FROM } from '#base/node-kind'
import { NodeFileReader } from '#runtime'
import { withAssignedId } from '../../../roles/cluster/assigned-id.ts'
import { encodeIdentity } from '../../../roles/cluster/identity.ts'
import { freePort, temporaryDirectory } from '../../cluster/server-process.ts'

const OTHER = 'meta_addrs=1=127.0.0.2:1228'

const CASES: readonly (readonly [name: string, settings: readonly string[], expected: number, stored?: number])[] = [
  ['node 1 is another host', [OTHER], ASSIGNED_ENGINES_FROM],
  ['node 1 is another port', ['meta_addrs=1=127.0.0.1:1229'], ASSIGNED_ENGINES_FROM],
  ['there is no node 1', ['meta_addrs=2=127.0.0.2:1228'], ASSIGNED_ENGINES_FROM],
  ['join is set and node 1 is another host', [OTHER, 'join=true'], ASSIGNED_ENGINES_FROM],
  ['its data has an assigned id', [OTHER], 1_000_007, 1_000_007],
  ['its data is that of node 1', [OTHER], 1, 1],
  ['node 1 has its address', ['meta_addrs=1=127.0.0.1:1228'], 1],
  ['node 1 has its host name', ['meta_addrs=1=localhost:1228'], 1],
  ['it listens on every address, including that of node 1', ['meta_addrs=1=127.0.0.1:1228', 'node_ip=0.0.0.0'], 1],
  ['it waits to be added as node 1', ['meta_addrs=2=127.0.0.2:1228', 'join=true'], 1],
  ['join is turned off', [OTHER, 'join=false'], 1],
  ['node_id is set', [OTHER, 'node_id=1'], 1],
  ['it has the meta role', [OTHER, 'roles=meta,engine'], 1],
]

for (const [name, settings, expected, stored] of CASES)
  test(`an engine starts as node ${expected} when ${name}`, async (context) => {
    const directory = temporaryDirectory(context)
    if (stored !== undefined)
      writeFileSync(
        `${directory}/identity`,
        encodeIdentity({ clusterVersion: VERSION_FLOOR, diskId: 'disk', settings: new Map([['node_id', stored]]) }),
      )
    const loaded = loadConfig({ settings: ['roles=engine', `data_path=${directory}`, 'cluster.secret=a_secret_of_this_test', ...settings] })
    assert.ok(loaded.kind === 'loaded', JSON.stringify(loaded))
    assert.equal((await withAssignedId(new NodeFileReader(), loaded)).config.nodeId, expected)
  })

for (const isForwarded of [true, false])
  test(`an engine detects that the address of node 1 ${isForwarded ? 'is forwarded to it' : 'belongs to another server'}`, async (context) => {
    const port = await freePort()
    const front = createServer((socket) => (isForwarded ? connect(port, '127.0.0.1').pipe(socket) : socket.end('hello')))
    await once(front.listen(0, '127.0.0.1'), 'listening')
    context.after(() => front.close())
    const addresses = [`grpc_port=${port}`, `meta_addrs=1=127.0.0.1:${(front.address() as AddressInfo).port}`]
    const loaded = loadConfig({ settings: ['roles=engine', `data_path=${temporaryDirectory(context)}`, ...addresses] })
    assert.ok(loaded.kind === 'loaded', JSON.stringify(loaded))
    const { config } = await withAssignedId(new NodeFileReader(), loaded, { mayListen: true })
    assert.equal(config.nodeId, isForwarded ? 1 : ASSIGNED_ENGINES_FROM)
  })
