// SPDX-License-Identifier: Apache-2.0
// Which hop of X-Forwarded-For is the client.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { TrustedProxies } from '#base/proxy/trusted-proxies'

const trusted = new TrustedProxies(['127.0.0.0/8', '10.0.0.0/24'])

for (const [title, peer, header, client] of [
  ['ignores an untrusted sender', '192.0.2.1', '127.0.0.1', '192.0.2.1'],
  ['ignores what the client wrote', '127.0.0.1', 'junk, 127.0.0.1, 192.0.2.1', '192.0.2.1'],
  ['skips trusted hops', '::ffff:127.0.0.1', '192.0.2.9, 192.0.2.1,10.0.0.5', '192.0.2.1'],
  ['takes the leftmost hop when all are trusted', '127.0.0.1', '10.0.0.6, 10.0.0.5', '10.0.0.6'],
  ['drops a port', '127.0.0.1', '192.0.2.1:50000', '192.0.2.1'],
  ['writes IPv6 canonically', '127.0.0.1', '[2001:DB8:0::1]:50000', '2001:db8::1'],
  ['does not look past an unreadable hop', '127.0.0.1', '192.0.2.1, localhost', 'unknown'],
  ['does not take loopback at a remote proxy for this machine', '10.0.0.5', '127.0.0.1', '10.0.0.5'],
] as const)
  it(title, () => assert.equal(trusted.clientOf(peer, header), client))
