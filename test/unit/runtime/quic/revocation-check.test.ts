// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { RevocationCheck } from '../../../../src/runtime/quic/revocation-check.ts'
import { Authority, withoutOpenssl } from '../../../cluster/certificates.ts'
import { temporaryDirectory } from '../../../cluster/server-process.ts'

test('every CA in a chain needs its own current CRL, which must not revoke the chain', { skip: withoutOpenssl }, (context) => {
  const directory = temporaryDirectory(context)
  const root = new Authority(directory, 'top')
  const middle = new Authority(directory, 'middle', root)
  const leaf = middle.issue('leaf')
  const chain = [leaf.cert, middle.cert].map((file) => new X509Certificate(readFileSync(file)).raw)
  const ca = { path: 'ca', bytes: readFileSync(root.cert) }
  const refusal = (...lists: readonly string[]) =>
    new RevocationCheck(ca, { path: 'crl', bytes: Buffer.from(lists.join('')) }).refusal(chain, Date.now())
  const valid = (from: number, to: number): string =>
    middle.revocationList([], '-crl_lastupdate', `${from}0101000000Z`, '-crl_nextupdate', `${to}0101000000Z`)
  const [ofRoot, ofMiddle] = [root.revocationList([], '-md', 'sha384'), valid(1999, 2100)]

  assert.equal(refusal(ofRoot, ofMiddle), undefined)
  assert.equal(refusal(ofRoot, middle.revocationList([leaf])), 'a certificate of the client is revoked')
  assert.equal(refusal(root.revocationList([{ cert: middle.cert, key: '' }]), ofMiddle), 'a certificate of the client is revoked')
  assert.equal(refusal(ofMiddle), 'tls.crl has no current list from CN=top')
  const ofNamesake = new Authority(temporaryDirectory(context), 'middle').revocationList([])
  for (const list of ['', valid(2019, 2020), valid(2099, 2100), ofNamesake])
    assert.equal(refusal(ofRoot, list), 'tls.crl has no current list from CN=middle')
})
