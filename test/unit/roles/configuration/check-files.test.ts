// SPDX-License-Identifier: Apache-2.0
// --check detects the certificate and data problems that would fail startup.

import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, describe, it } from 'node:test'
import { VERSION_FLOOR } from '#base/compatibility/releases'
import { formatConfigError } from '#base/config/config-error'
import { loadConfig } from '#base/config/load'
import { NodeFileReader } from '#runtime'
import { encodeIdentity } from '../../../../roles/cluster/identity.ts'
import { checkFiles } from '../../../../roles/configuration/check-files.ts'
import { Authority, withoutOpenssl } from '../../../cluster/certificates.ts'

const directory = mkdtempSync(join(tmpdir(), 'robustmq-check-'))
after(() => rmSync(directory, { recursive: true }))

function check(...settings: readonly string[]): Promise<readonly string[]> {
  const outcome = loadConfig({ settings: [`data_path=${directory}/data`, ...settings] })
  assert.ok(outcome.kind === 'loaded', outcome.kind === 'refused' ? outcome.problems.map(formatConfigError).join('\n') : '')
  return checkFiles(new NodeFileReader(), outcome.config)
}

describe('certificates', { skip: withoutOpenssl }, () => {
  const authority = new Authority(directory)
  const [one, other] = [authority.issue('node-1'), authority.issue('other')]

  it('pass if valid, and otherwise each problem is reported once', async () => {
    assert.deepEqual(await check(`tls.cert=${one.cert}`, `tls.key=${one.key}`, `tls.ca=${authority.cert}`), [])
    const [mismatch, ...more] = await check(`tls.cert=${one.cert}`, `tls.key=${other.key}`)
    assert.match(mismatch ?? '', /^the private key .*other\.key does not match the certificate .*node-1\.crt$/)
    assert.deepEqual(more, [], 'two listeners have the same certificate')
    assert.match((await check('tls.cert=/none.crt', `tls.key=${one.key}`)).join(), /^cannot read \/none\.crt: ENOENT/)
    assert.match((await check(`tls.cert=${one.key}`, `tls.key=${one.key}`)).join(), /^cannot use the certificate .*node-1\.key/)
  })

  it('of the cluster are checked too', async () => {
    const cluster = ['cluster.tls_cert=/none.crt', `cluster.tls_key=${one.key}`, `cluster.tls_ca=${authority.cert}`]
    assert.match((await check(...cluster)).join(), /^cannot read \/none\.crt: ENOENT/)
  })

  it('of a node must also cover its workers', async () => {
    const settingsFor = (name: string, names: string): readonly string[] => {
      const { cert, key } = authority.issue(name, { names })
      return ['broker.workers=2', `cluster.tls_cert=${cert}`, `cluster.tls_key=${key}`, `cluster.tls_ca=${authority.cert}`]
    }
    assert.match((await check(...settingsFor('node', 'DNS:node-1'))).join(), /is not for "node-broker"/)
    assert.deepEqual(await check(...settingsFor('both', 'DNS:node-1,DNS:node-broker')), [])
  })
})

it('data that was created with other fixed settings is reported, and nothing is written', async () => {
  assert.deepEqual(await check(), [])
  mkdirSync(`${directory}/data`)
  writeFileSync(
    `${directory}/data/identity`,
    encodeIdentity({ clusterVersion: VERSION_FLOOR, diskId: 'x', settings: new Map([['engine.stripes', 4]]) }),
  )
  assert.deepEqual(await check(), [])
  assert.match((await check('engine.stripes=8')).join(), /^engine\.stripes = 8, but the data was created with engine\.stripes = 4/)
})
