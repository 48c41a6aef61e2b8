// SPDX-License-Identifier: Apache-2.0
// Hosts with names and addresses of their own, as containers have them: network namespaces on one bridge. Requires Linux, root and
// iproute2.
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import type { TestScope } from '../server-process.ts'

/** `ip netns exec` shows this file in place of /etc/hosts. */
const hostsDirectory = (namespace: string): string => `/etc/netns/${namespace}`

const ip = (...words: readonly string[]): void => void execFileSync('ip', words, { stdio: ['ignore', 'ignore', 'pipe'] })

export class NamedHosts {
  readonly #prefix = `robustmq-${process.pid}`
  readonly #names: readonly string[]
  readonly #addresses = new Map<string, string>()
  /** Stale lines of the hosts file, which stay when a host moves. */
  readonly #former: string[] = []

  /** Returns undefined if network namespaces are unavailable. */
  static open(context: TestScope, names: readonly string[]): NamedHosts | undefined {
    if (process.getuid?.() !== 0 || spawnSync('ip', ['netns', 'list']).status !== 0) return undefined
    return new NamedHosts(context, names)
  }

  private constructor(context: TestScope, names: readonly string[]) {
    this.#names = names
    const bridge = `${this.#prefix}-bridge`
    context.after(() => {
      for (const namespace of [bridge, ...names.map((name) => this.#namespace(name))]) {
        spawnSync('ip', ['netns', 'del', namespace])
        rmSync(hostsDirectory(namespace), { recursive: true, force: true })
      }
    })
    ip('netns', 'add', bridge)
    ip('-n', bridge, 'link', 'add', 'bridge', 'up', 'type', 'bridge')
    for (const [index, name] of names.entries()) {
      const namespace = this.#namespace(name)
      ip('netns', 'add', namespace)
      mkdirSync(hostsDirectory(namespace), { recursive: true })
      ip('link', 'add', 'eth0', 'netns', namespace, 'type', 'veth', 'peer', 'name', `port${index}`, 'netns', bridge)
      ip('-n', bridge, 'link', 'set', `port${index}`, 'up', 'master', 'bridge')
      ip('-n', namespace, 'link', 'set', 'lo', 'up')
      ip('-n', namespace, 'link', 'set', 'eth0', 'up')
    }
    this.#writeNames()
  }

  /** Assigns the host a new address, to which its name then resolves on all hosts. */
  join(name: string, address: string): void {
    const namespace = this.#namespace(name)
    if (this.#addresses.has(name)) {
      ip('-n', namespace, 'address', 'flush', 'dev', 'eth0')
      // The new address may have been another host's.
      for (const other of this.#names) ip('-n', this.#namespace(other), 'neighbour', 'flush', 'all')
    }
    ip('-n', namespace, 'address', 'add', `${address}/24`, 'dev', 'eth0')
    this.#addresses.set(name, address)
    this.#writeNames()
  }

  /** Adds an alias for the host, which resolves to an unused address first. */
  addName(name: string, other: string, former: string): void {
    this.#former.push(`${former} ${other}`, `${this.#addresses.get(name)} ${other}`)
    this.#writeNames()
  }

  /** The command prefix that runs a program on the host. */
  commandOn(name: string): readonly string[] {
    return ['ip', 'netns', 'exec', this.#namespace(name)]
  }

  #namespace(name: string): string {
    return `${this.#prefix}-${name}`
  }

  /** Writes in place, because running processes hold the file's inode. */
  #writeNames(): void {
    const lines = ['127.0.0.1 localhost', ...this.#former, ...[...this.#addresses].map(([name, address]) => `${address} ${name}`)]
    for (const name of this.#names) writeFileSync(`${hostsDirectory(this.#namespace(name))}/hosts`, `${lines.join('\n')}\n`)
  }
}
