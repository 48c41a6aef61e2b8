// SPDX-License-Identifier: Apache-2.0
// New nodes that join with a token instead of the cluster secret.
import assert from 'node:assert/strict'
import { mkdirSync, readFileSync, statSync } from 'node:fs'
import { type TestContext, test } from 'node:test'
import { MetaCluster } from '../meta-cluster.ts'
import { done } from '../operator-command.ts'
import { freePort, ServerProcess, temporaryDirectory } from '../server-process.ts'

interface Newcomer {
  readonly node: ServerProcess
  readonly secretFile: string
  readonly address: string
}

/** Starts a node that is configured with only the token. */
async function startWithToken(context: TestContext, token: string, ...settings: readonly string[]): Promise<Newcomer> {
  const directory = `${temporaryDirectory(context)}/node`
  mkdirSync(directory)
  const [port, secretFile] = [await freePort(), `${directory}/secret`]
  const all = [`grpc_port=${port}`, `cluster.secret_file=${secretFile}`, ...settings]
  // Like any secret, the token stays off the command line, which every local user can read.
  const node = await ServerProcess.spawn({ directory, settings: all, environment: { ROBUSTMQ_CLUSTER__JOIN_TOKEN: token }, context })
  return { node, secretFile, address: `127.0.0.1:${port}` }
}

test('a token admits one new node, which keeps the secret for its next start', async (context) => {
  const cluster = await MetaCluster.start(context, { nodes: 1, settings: ['roles=meta,broker,engine'] })
  const tokenOf = async (...words: readonly string[]): Promise<string> => (await done(cluster.ctl('token', ...words))).trim()
  const token = await tokenOf()
  const { node, secretFile } = await startWithToken(context, token, 'roles=broker')
  await node.untilReady()
  assert.equal(readFileSync(secretFile, 'utf8').trim(), 'a_secret_of_this_test')
  assert.equal(statSync(secretFile).mode & 0o777, 0o600)

  const { node: second } = await startWithToken(context, token, 'roles=broker')
  assert.equal(await second.exited, 2)
  assert.match(second.stderr, /cluster\.join_token: another node has used the join token: create a new one with robustmq ctl cluster token/)

  const { node: late } = await startWithToken(context, await tokenOf('--valid', '1ms'), 'roles=broker')
  assert.equal(await late.exited, 2)
  assert.match(late.stderr, /the join token has expired/)

  const { node: engine, address } = await startWithToken(context, await tokenOf('--valid', '10m'), 'node_id=2')
  await done(cluster.ctl('add', '2', address))
  await engine.untilReady()
})
