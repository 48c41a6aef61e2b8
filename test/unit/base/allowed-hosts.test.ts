// SPDX-License-Identifier: Apache-2.0
// The rules of a tenant's connector_hosts.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { AllowedHosts, endpointOf, isHostEntry, urlEndpoint } from '#base/allowed-hosts'

it('a listed name permits its public addresses only', () => {
  const hosts = new AllowedHosts(['DB.acme.example'])
  assert.equal(hosts.refusalOf(endpointOf('db.acme.example.')), undefined)
  assert.match(hosts.refusalOf(endpointOf('other.example')) ?? '', /not in/)
  assert.match(hosts.refusalOf(endpointOf('203.0.113.7')) ?? '', /not in/)
  const addresses = [
    '203.0.113.7',
    '2001:db8::7',
    '10.0.0.1',
    '127.0.0.1',
    '::1',
    '::ffff:192.168.0.1',
    '0.0.0.0',
    'fd00::1',
    '64:ff9b::a00:1',
  ]
  assert.deepEqual(
    addresses.filter((address) => hosts.permits(endpointOf('db.acme.example'), address)),
    ['203.0.113.7', '2001:db8::7'],
  )
})

it('a range permits its addresses under any name, except link-local ones', () => {
  const hosts = new AllowedHosts(['10.1.0.0/16', 'fe80::/10', '::1'])
  assert.deepEqual(
    ['10.1.2.3', '::ffff:10.1.2.3', '10.2.0.1', 'fe80::1'].map((address) => hosts.permits(endpointOf('any.example'), address)),
    [true, true, false, false],
  )
  assert.equal(hosts.refusalOf(endpointOf('[::1]')), undefined)
  assert.match(hosts.refusalOf(endpointOf('0x7f.1')) ?? '', /not in/)
})

it('an entry is a name, an address or a range', () => {
  const entries = ['db', 'db.acme.example', '10.0.0.1', '10.0.0.0/8', '::1', '10.0.0.1/8', '10.0.0', '*.example', 'http://db']
  assert.deepEqual(entries.filter(isHostEntry), entries.slice(0, 5))
})

it('an entry with a port permits only that port, which a URL may imply', () => {
  const entries = ['db.example:5432', '10.1.0.0/16:443', '[fd00::1]:1883', 'db:0', 'db:65536', 'db:', 'db:http']
  assert.deepEqual(entries.filter(isHostEntry), entries.slice(0, 3))
  const hosts = new AllowedHosts(entries)
  const refusalOf = (url: string) => hosts.refusalOf(urlEndpoint(new URL(url)))
  for (const url of ['postgresql://db.example/a', 'https://10.1.2.3/', 'mqtt://[fd00::1]']) assert.equal(refusalOf(url), undefined, url)
  for (const url of ['postgresql://db.example:22/a', 'http://10.1.2.3/', 'mqtts://[fd00::1]', 'http://db'])
    assert.match(refusalOf(url) ?? '', /^port \d+ of .* is not in/, url)
  assert.equal(hosts.permits(endpointOf('db.example:5432'), '10.1.2.3'), false)
})
