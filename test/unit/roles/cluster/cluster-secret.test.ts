// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { chmodSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, describe, it } from 'node:test'
import { isClusterSecret } from '#base/config/section/cluster-schema'
import { ERROR_CODES } from '#base/error-code'
import { createSecretFile, NodeFileReader } from '#runtime'
import { readClusterSecret } from '../../../../roles/cluster/cluster-secret.ts'

const directory = mkdtempSync(join(tmpdir(), 'robustmq-secret-'))
after(() => rmSync(directory, { recursive: true }))

const NO_FILES = { joinToken: '', tlsCert: '', tlsKey: '', tlsCa: '', disconnectWithoutQuorum: true, finalizeAfter: 0, replaceAfter: 0 }
const read = (secretFile: string, secret = '') => readClusterSecret(new NodeFileReader(), { ...NO_FILES, secret, secretFile })

function fileWith(text: string): string {
  const path = join(directory, 'given')
  writeFileSync(path, text)
  return path
}

describe('the secret of a cluster', () => {
  it('comes from the configuration, or from its file with whitespace trimmed', async () => {
    assert.equal(await read('', 'of_the_configuration'), 'of_the_configuration')
    assert.equal(await read(fileWith(' \n0123456789abcdef\r\n\n')), '0123456789abcdef')
  })

  it('a missing, empty or invalid file is rejected with its path and a remedy', async () => {
    const refused = (message: RegExp) => ({ code: ERROR_CODES.configInvalid, message })
    await assert.rejects(read('/none/secret'), refused(/^cluster\.secret_file: there is no file \/none\/secret: copy it .*--create-secret/))
    await assert.rejects(read(fileWith(' \n')), refused(/given is empty: expected 16 to 256 ASCII characters/))
    await assert.rejects(read(fileWith('two words that are long enough')), refused(/given holds something else: expected 16 to 256/))
  })

  it('is created once by concurrent callers, and is owned by the current user', async () => {
    const path = join(directory, 'drawn')
    const outcomes = await Promise.all(
      Array.from({ length: 20 }, async () => ({ created: await createSecretFile(path), found: await read(path) })),
    )
    assert.equal(outcomes.filter(({ created }) => created).length, 1)
    assert.equal(new Set(outcomes.map(({ found }) => found)).size, 1)
    assert.ok(isClusterSecret(outcomes[0]?.found ?? ''))
    assert.equal(statSync(path).mode & 0o777, 0o600)
    assert.deepEqual(readdirSync(directory).sort(), ['drawn', 'given'], 'nothing unfinished is left')
  })

  it('an existing file is left unchanged', async () => {
    const path = fileWith('')
    chmodSync(path, 0o400)
    assert.equal(await createSecretFile(path), false)
    assert.equal(readFileSync(path, 'utf8'), '')
  })
})
