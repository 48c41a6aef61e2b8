// SPDX-License-Identifier: Apache-2.0
// A node's peer addresses, merged from its saved state, its configuration and the metadata.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { loadConfig } from '#base/config/load'
import type { Config } from '#base/config/schema'
import { ERROR_CODES } from '#base/error-code'
import { MemberDirectory, type ProgramVersion } from '#meta'
import { COMMAND } from '../../../../../src/meta/command/command.ts'
import { PROGRAM_VERSION } from '../../../../../src/meta/program-version.ts'
import { createMetaNode, type MetaNode } from '../../meta-node.ts'

const SILENT = { log: () => undefined, scope: () => SILENT }

function configOf(metaAddrs: string, ...settings: readonly string[]): Config {
  const outcome = loadConfig({ settings: [`meta_addrs=${metaAddrs}`, 'roles=meta', ...settings] })
  assert.equal(outcome.kind, 'loaded')
  return (outcome as Extract<typeof outcome, { kind: 'loaded' }>).config
}

class Fixture {
  readonly meta: MetaNode
  readonly directory: MemberDirectory
  /** The peer lists passed to the transport, in order. */
  readonly notified: string[] = []
  readonly remembered: string[] = []
  readonly rememberedVersions: number[] = []
  readonly members: number[]

  static async open(config: Config, members: readonly number[], before: ReadonlyMap<number, string> = new Map(), program?: ProgramVersion) {
    const current = [...members]
    return new Fixture(config, current, before, await createMetaNode({ ...(program && { program }), members: () => current }))
  }

  private constructor(config: Config, members: number[], before: ReadonlyMap<number, string>, meta: MetaNode) {
    this.meta = meta
    this.members = members
    const crash = (reason: Error): never => {
      throw reason
    }
    const rememberAddresses = (addresses: ReadonlyMap<number, string>): Promise<void> => {
      this.remembered.push(format(addresses))
      return Promise.resolve()
    }
    this.directory = new MemberDirectory({ clock: meta.clock, logger: SILENT, crash }, config, meta.service, {
      book: { addresses: before, rememberAddresses, rememberClusterVersion: async (version) => void this.rememberedVersions.push(version) },
      transport: { setPeers: (peers) => void this.notified.push(format(peers)) },
      signal: meta.signal,
      members: () => this.members,
    })
  }

  /** Waits for pending refreshes to finish. */
  async settle(): Promise<void> {
    for (let round = 0; round < 5; round++) {
      for (const timer of this.meta.clock.timers.splice(0)) if (!timer.cancelled) timer.fire()
      await this.meta.idle()
    }
  }

  stored(): Promise<ReadonlyMap<number, string>> {
    return this.meta.service.members.addresses()
  }
}

const format = (addresses: ReadonlyMap<number, string>): string => [...addresses].map(([node, address]) => `${node}=${address}`).join(' ')

describe('the directory of members', () => {
  it('starts with saved and configured addresses, and the configuration takes precedence', async () => {
    const fixture = await Fixture.open(
      configOf('1=a:1,2=b:1'),
      [],
      new Map([
        [2, 'old:1'],
        [3, 'c:1'],
      ]),
    )
    assert.deepEqual(fixture.notified, ['2=b:1 3=c:1'])
  })

  it('publishes its own and any missing addresses to the metadata, and follows and saves the others', async () => {
    const fixture = await Fixture.open(configOf('1=a:1,2=b:1'), [1, 2])
    await fixture.directory.start()
    await fixture.settle()
    assert.equal(format(await fixture.stored()), '1=a:1 2=b:1')
    await fixture.meta.service.members.setAddress(4, 'd:1')
    await fixture.settle()
    assert.equal(fixture.notified.at(-1), '2=b:1 4=d:1')
    assert.equal(fixture.remembered.at(-1), '1=a:1 2=b:1 4=d:1')
    await fixture.meta.service.members.setAddress(4, 'e:1')
    await fixture.settle()
    assert.equal(fixture.notified.at(-1), '2=b:1 4=e:1')
    // The local configuration takes precedence: if all nodes have moved, none could update the metadata.
    await fixture.meta.service.members.setAddress(2, 'elsewhere:1')
    await fixture.settle()
    assert.equal(fixture.notified.at(-1), '2=b:1 4=e:1')
    await fixture.directory.stop()
  })

  it('refreshes again after a change during a refresh', async () => {
    const fixture = await Fixture.open(configOf('1=a:1,2=b:1'), [1, 2])
    fixture.meta.signal.raise()
    fixture.meta.clock.timers.splice(0)[0]?.fire()
    fixture.meta.signal.raise()
    assert.equal(fixture.meta.clock.timers.length, 0)
    await fixture.meta.idle()
    assert.equal(fixture.meta.clock.timers.length, 1)
  })

  it('stops connecting to a removed node, even if it is still configured', async () => {
    const fixture = await Fixture.open(configOf('1=a:1,2=b:1,3=c:1'), [1, 2, 3])
    await fixture.directory.start()
    await fixture.settle()
    fixture.members.pop()
    await fixture.meta.service.members.removeAddress(3)
    await fixture.settle()
    assert.deepEqual([fixture.notified.at(-1), fixture.remembered.at(-1)], ['2=b:1', '1=a:1 2=b:1'])
    assert.equal(format(await fixture.stored()), '1=a:1 2=b:1')
  })

  it('a node waiting to be added keeps its known addresses, and neither publishes nor saves any', async () => {
    const fixture = await Fixture.open(configOf('1=a:1,4=d:1', 'node_id=4', 'join=true'), [])
    await fixture.meta.service.members.setAddress(2, 'b:1')
    await fixture.settle()
    assert.equal(fixture.notified.at(-1), '1=a:1 2=b:1')
    assert.equal(format(await fixture.stored()), '2=b:1')
    assert.deepEqual(fixture.remembered, [])
  })

  it('R55 announces nothing before all members know the command, and does it once they do', async () => {
    const program = { version: 2, floor: 1, commandsSince: new Map([[COMMAND.setMember, 2]]) }
    const fixture = await Fixture.open(configOf('1=a:1,2=b:1'), [1, 2], new Map(), program)
    await fixture.directory.start()
    await fixture.settle()
    assert.equal(format(await fixture.stored()), '')
    await fixture.meta.service.registerNode(2, 0)
    await fixture.settle()
    assert.equal(format(await fixture.stored()), '1=a:1 2=b:1')
  })

  it('R55 raises the cluster version when the last older member leaves the root group after its address was removed', async () => {
    const fixture = await Fixture.open(configOf('1=a:1'), [1, 65_537], new Map(), { version: 3, floor: 2, commandsSince: new Map() })
    await fixture.directory.start()
    await fixture.meta.service.members.removeAddress(65_537)
    await fixture.settle()
    assert.deepEqual(fixture.rememberedVersions, [2])
    fixture.members.pop()
    fixture.meta.signal.raise()
    await fixture.settle()
    assert.deepEqual(fixture.rememberedVersions, [2, 3])
  })

  it('an invalid address is rejected', async () => {
    const { service } = await createMetaNode()
    for (const address of ['', 'host', 'host:0', 'host:70000', 'a b:1'])
      await assert.rejects(service.members.setAddress(1, address), { code: ERROR_CODES.invalid })
  })
})

describe('members', () => {
  it('are listed with addresses and versions, including former members', async () => {
    const { service } = await createMetaNode()
    await service.members.setAddress(2, 'b:1')
    await service.registerNode(1, 0)
    await service.registerNode(2, 0)
    await service.members.setAddress(3, 'c:1')
    await service.members.removeAddress(2)
    assert.deepEqual(await service.members.members(), {
      clusterVersion: PROGRAM_VERSION,
      members: [
        { node: 1, address: '', programVersion: PROGRAM_VERSION },
        { node: 2, address: '', programVersion: PROGRAM_VERSION },
        { node: 3, address: 'c:1', programVersion: 0 },
      ],
    })
  })
})
