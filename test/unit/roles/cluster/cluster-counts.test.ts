// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { parse } from 'smol-toml'
import { VERSION_FLOOR } from '#base/compatibility/releases'
import { loadConfig } from '#base/config/load'
import { NodeFileReader } from '#runtime'
import { withStoredCounts } from '../../../../roles/cluster/cluster-counts.ts'
import { encodeIdentity, IDENTITY_FILE } from '../../../../roles/cluster/identity.ts'
import { temporaryDirectory } from '../../../cluster/server-process.ts'

const VIEW = '[[kafka.topic]]\nname = "all"\nfilter = "#"'
const CLUSTER = 'meta_addrs = { 1 = "127.0.0.1:1228" }\ncluster.secret = "the-secret-of-this-test-cluster"'

const CASES: readonly (readonly [name: string, text: string, stored: number | undefined, stripes: number])[] = [
  ['a new standalone node', '', undefined, 1],
  ['a new node with workers', 'broker.workers = 2', undefined, 1],
  ['a new node that sets the default', 'engine.stripes = 4', undefined, 4],
  ['a new node with a view', VIEW, undefined, 4],
  ['a new cluster', CLUSTER, undefined, 4],
  ['existing data', '', 4, 4],
  ['a node that gains a view', VIEW, 1, 1],
  ['a node that grows into a cluster', CLUSTER, 1, 1],
]

for (const [name, text, stored, stripes] of CASES)
  test(`${name} has engine.stripes = ${stripes}`, async (context) => {
    const directory = temporaryDirectory(context)
    if (stored !== undefined)
      writeFileSync(
        `${directory}/${IDENTITY_FILE}`,
        encodeIdentity({ clusterVersion: VERSION_FLOOR, diskId: 'x', settings: new Map([['engine.stripes', stored]]) }),
      )
    const loaded = loadConfig({ file: { name: 'node.toml', text, table: parse(text) }, settings: [`data_path=${directory}`] })
    assert.ok(loaded.kind === 'loaded', JSON.stringify(loaded))

    assert.equal((await withStoredCounts(new NodeFileReader(), loaded)).config.engine.stripes, stripes)
  })
