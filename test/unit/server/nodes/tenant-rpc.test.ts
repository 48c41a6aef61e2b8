// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { RpcService } from '#contract/client/cluster/rpc'
import { TenantRpc } from '#server'

it("a tenant's stopped instance ends the streams that it has accepted, and no others", () => {
  const services = new Map<string, RpcService>()
  const rpc = new TenantRpc({ register: (name, service) => void services.set(name, service) }, {} as never)
  const ended: string[] = []
  const start = (tenant: number) => {
    const links = rpc.open(tenant)
    const serve = () => ({ onMessage: () => {}, onDrain: () => {}, onEnd: () => {} })
    links.server.register('Shares', { unary: new Map(), serverStream: new Map(), duplex: new Map([['dispatch', serve]]) })
    return links
  }
  const connect = (tenant: number, name: string) => {
    const stream = { write: () => true, end: () => void ended.push(name), pause: () => {}, resume: () => {} }
    return services.get(`Tenant${tenant}Shares`)?.duplex?.get('dispatch')?.(stream, { nodeId: 2, bootEpoch: 1 })
  }
  const first = start(1)
  start(2)
  connect(1, 'open')
  connect(1, 'ended by the peer')?.onEnd(undefined)
  connect(2, 'of another tenant')
  first.close()
  assert.deepEqual(ended, ['open'])
})
