// SPDX-License-Identifier: Apache-2.0
// Acts on the verdicts of a running node's handshakes: stops a node whose disk is wrong, and reports disputes on /health/ready (D-050).
import type { Component } from '#base/component'
import type { Ports } from '#base/port/ports'
import { PROGRAM_VERSION } from '#meta'
import { type DiskVerdict, type HandshakeObserver, type Hello, type PeerFile, refusalText } from '#server'
import { recordRefusal, refusalError } from './data-directory.ts'

/** Members redial within a second, or within three while their connection attempts go unanswered. */
const REDIAL_MS_MAX = 3_500

type GuardPorts = Pick<Ports, 'clock' | 'disk' | 'logger' | 'crash'>

/** Starts after the peer port opens and before consensus does. */
export class DiskGuard implements Component, HandshakeObserver {
  readonly name = 'disk identity'
  readonly peers: PeerFile
  /** The peers whose latest handshake announced an earlier release. */
  readonly olderPeers = new Set<number>()
  /** Replaced once the metadata group exists. */
  hasQuorum = (): boolean => false
  readonly #ports: GuardPorts
  readonly #node: number
  readonly #isSoleFounder: boolean
  #conflict: { readonly text: string; readonly atMs: number } | undefined
  #refusal: Promise<Error> | undefined
  #endListening = (): void => {}

  /** `isSoleFounder`: the configuration names no member that the node could have asked before it started. */
  constructor(ports: GuardPorts, node: number, peers: PeerFile, isSoleFounder: boolean) {
    this.#ports = ports
    this.#node = node
    this.peers = peers
    this.#isSoleFounder = isSoleFounder
  }

  /** A node about to found a cluster first gives the members of an existing one time to reach it. */
  async start(): Promise<void> {
    const { lineage, addresses } = this.peers
    if (this.#isSoleFounder && addresses.size === 0 && (lineage.origin === 'empty' || lineage.origin === 'standalone')) {
      this.#ports.logger.log('info', 'listening for members of an existing cluster before founding one', { ms: REDIAL_MS_MAX })
      await new Promise<void>((resolve) => {
        this.#endListening = resolve
        this.#ports.clock.after(REDIAL_MS_MAX, resolve)
      })
    }
    if (this.#refusal !== undefined) throw await this.#refusal
  }

  interrupt(): void {
    this.#endListening()
  }

  async stop(): Promise<void> {}

  unready(): string | undefined {
    return this.hasQuorum() ? undefined : this.#recentConflicts()[0]
  }

  warnings(): readonly string[] {
    return this.hasQuorum() ? this.#recentConflicts() : []
  }

  onVerdict(verdict: DiskVerdict, { node, address, programVersion }: Hello): void {
    if (verdict.kind === 'accept' && programVersion < PROGRAM_VERSION) this.olderPeers.add(node)
    else this.olderPeers.delete(node)
    if (verdict.kind === 'accept' || this.#refusal !== undefined) return
    const { clock, disk, crash } = this.#ports
    const text = refusalText(verdict, this.#node, node)
    this.#conflict = { text, atMs: clock.monotonic() }
    if (verdict.kind !== 'stop') return
    const refusal = { node: this.#node, text, witnesses: [{ node, address }] }
    // A node that cannot record the refusal stops all the same.
    const error = (): Error => refusalError(disk, refusal)
    this.#refusal = recordRefusal(disk, refusal).then(error, error)
    void this.#refusal.then(crash)
  }

  #recentConflicts(): readonly string[] {
    const conflict = this.#conflict
    return conflict !== undefined && this.#ports.clock.monotonic() - conflict.atMs < REDIAL_MS_MAX ? [conflict.text] : []
  }
}
