// SPDX-License-Identifier: Apache-2.0
// Commands of the multi-replica scripts. Each prints its output and one line per changed replica.
//   cluster voters=1,2,3 [learners=4] [spare=5] [inflight=N] [kept=BYTES]   an empty group; a spare node is not a member yet
//   cluster voters=1 spare=2 begun=alone     the same, but no entry of the log names the first voters
//   given N log=1,1,2 [term=T] [commit=I]     before anything else: the terms of the entries that N has
//   timeout N                                 N ticks until its election timeout
//   campaign N                                N campaigns immediately, without a pre-vote
//   tick N [COUNT]
//   settle                                    all nodes write, apply and reply until idle; no time passes
//   elect N                                   the others hear of no leader for an election timeout, N longer; then settle
//   write N | durable N | sync N | apply N    start a write; complete it; both; apply one page
//   deliver A>B [KIND] | drop A>B [KIND]      in-flight messages: all of them, or those of a kind
//   copy A>B [KIND] | late A>B                the network keeps copies, and delivers them later
//   cut A B ... | heal                        partition these nodes, except those joined by +: cut 1 2+3
//   propose N NAME | conf N +4 ~2 -1 | transfer N TO | read N | compact N INDEX | unreachable N OTHER
//   snapshot A>B | fail A>B                   the pending snapshot transfer from A to B succeeds, or fails
//   crash N | behind N INDEX | restart N      behind: the state machine was durable only up to INDEX
//   forget N INDEX                            the disk loses synced entries above INDEX
//   forgetful N                               the peers that N knows to have lost entries
//   queue | state
import assert from 'node:assert/strict'
import { type ConfChange, encodeConfChange } from '../../../src/raft/core/conf-change.ts'
import { LogLost } from '../../../src/raft/core/log-lost.ts'
import type { ConfState, Entry, Message, NodeId } from '../../../src/raft/core/message.ts'
import { CONF_NONE } from '../../../src/raft/core/message.ts'
import { type Disk, Member, NO_DISK } from '../../unit/raft/core/member.ts'
import { WIDE_LIMITS } from '../../unit/raft/core/replica.ts'
import { describeConf, describeEntries, describeMessage } from './describe.ts'

const TIMING = { electionTicks: 10, heartbeatTicks: 1 }

type Options = ReadonlyMap<string, string>
type Snapshot = Extract<Message, { kind: 'snapshotOffer' }>

export class ClusterPlayer {
  #members = new Map<NodeId, Member>()
  #network: Message[] = []
  #copies: Message[] = []
  /** The network partitions; empty when all nodes are connected. */
  #partitions: readonly (readonly NodeId[])[] = []
  #output: string[] = []

  /** Runs one command, and returns one output line per event. */
  play(command: string): string {
    const words = command.split(' ')
    const options = new Map(words.filter((word) => word.includes('=')).map((word) => word.split('=') as [string, string]))
    this.#output = []
    let before = this.#states()
    this.#perform(words[0] ?? '', words.slice(1), options)
    if (words[0] === 'cluster') before = this.#states()
    for (const member of this.#up()) this.#collect(member)
    for (const [subject, state] of this.#states()) if (before.get(subject) !== state) this.#output.push(`${subject[0]} ${state}`)
    return this.#output.length === 0 ? 'ok' : this.#output.join('\n')
  }

  #perform(name: string, words: readonly string[], options: Options): void {
    const [first = '', second = ''] = words
    switch (name) {
      case 'cluster':
        this.#begin(options)
        return
      case 'given':
        this.#given(Number(first), options)
        return
      case 'deliver':
      case 'copy':
      case 'late':
      case 'drop':
        this.#deliver(name, first, second)
        return
      case 'cut':
        this.#partitions = words.map((partition) => partition.split('+').map(Number))
        return
      case 'heal':
        this.#partitions = []
        return
      case 'settle':
        this.#settle()
        return
      case 'queue':
        for (const message of this.#network) this.#output.push(describeMessage(message))
        return
      case 'state':
        for (const [subject, state] of this.#states()) this.#output.push(`${subject[0]} ${state}`)
        return
      case 'snapshot':
      case 'fail':
        this.#transferSnapshot(first, name === 'snapshot')
        return
      default:
        this.#act(name, this.#member(Number(first)), words.slice(1))
        return
    }
  }

  #act(name: string, member: Member, words: readonly string[]): void {
    const [argument = ''] = words
    switch (name) {
      case 'timeout':
        this.#timeout(member)
        return
      case 'elect':
        for (const other of this.#up())
          if (other !== member && other.up.role === 'follower') for (let tick = 0; tick < TIMING.electionTicks; tick++) other.up.tick()
        this.#timeout(member)
        this.#settle()
        return
      case 'tick':
        for (let count = Number(argument || 1); count > 0; count--) member.up.tick()
        return
      case 'crash':
        member.crash(false)
        return
      case 'restart':
        member.start()
        return
      case 'behind':
        member.applied = member.applied.slice(0, Number(argument))
        return
      case 'forget':
        this.#forget(member, Number(argument))
        return
      case 'write': {
        const ready = member.write()
        this.#output.push(ready === undefined ? 'nothing to write' : `writes ${describeEntries(ready.entries)}`)
        return
      }
      case 'durable':
        if (member.isWriting) {
          member.written()
          return
        }
        this.#output.push('nothing is being written')
        return
      case 'sync':
        if (member.write() === undefined) this.#output.push('nothing to write')
        else member.written()
        return
      case 'apply':
        this.#output.push(`applies ${describeEntries(member.apply())}`)
        return
      default:
        this.#ask(name, member, words)
        return
    }
  }

  #ask(name: string, { up: core }: Member, words: readonly string[]): void {
    const [argument = ''] = words
    switch (name) {
      case 'campaign':
        core.campaign()
        return
      case 'propose':
        this.#reportRefusal(core.propose(Buffer.from(argument)))
        return
      case 'conf':
        this.#reportRefusal(core.proposeConf(words.map(confOperation)))
        return
      case 'read': {
        const outcome = core.readIndex()
        this.#output.push(outcome.kind === 'accepted' ? `read ${outcome.read} waits` : `refused: ${outcome.reason}`)
        return
      }
      case 'transfer':
        this.#output.push(core.transfer(Number(argument)))
        return
      case 'unreachable':
        core.unreachable(Number(argument))
        return
      case 'compact':
        core.compact(Number(argument))
        return
      case 'forgetful':
        this.#output.push(`has forgotten: ${core.takeLostLogPeers().join(', ') || 'nobody'}`)
        return
      default:
        assert.fail(`no command is called ${name}`)
    }
  }

  #begin(options: Options): void {
    const list = (name: string): readonly NodeId[] => (options.get(name) ?? '').split(',').filter(Boolean).map(Number)
    const conf: ConfState = { ...CONF_NONE, voters: list('voters'), learners: list('learners') }
    const limits = {
      ...WIDE_LIMITS,
      inflightMessagesMax: Number(options.get('inflight') ?? WIDE_LIMITS.inflightMessagesMax),
      messageBytesMax: Number(options.get('message') ?? WIDE_LIMITS.messageBytesMax),
      trailingBytes: Number(options.get('kept') ?? 100_000),
    }
    const isUnwritten = list('spare').length === 0 || options.get('begun') === 'alone'
    const known = isUnwritten ? { ...NO_DISK, start: { ...NO_DISK.start, conf } } : bootstrapped(conf.voters)
    this.#members = new Map()
    this.#network = []
    this.#copies = []
    this.#partitions = []
    for (const node of [...conf.voters, ...conf.learners, ...list('spare')]) {
      const isSpare = list('spare').includes(node)
      const member = new Member({ node, limits, timing: TIMING, random: (_min, max) => max }, isSpare ? NO_DISK : known)
      member.apply()
      this.#members.set(node, member)
    }
  }

  #given(node: NodeId, options: Options): void {
    const member = this.#member(node)
    const terms = (options.get('log') ?? '').split(',').filter(Boolean).map(Number)
    const entries = terms.map((term, at): Entry => ({ index: at + 1, term, kind: 'normal', data: Buffer.from(`${term}${at + 1}`) }))
    const term = Number(options.get('term') ?? terms.at(-1) ?? 0)
    const commit = Number(options.get('commit') ?? 0)
    member.disk = { ...member.disk, hardState: { term, vote: 0, commit }, entries }
    member.start()
  }

  /** Ticks the node until it campaigns. */
  #timeout(member: Member): void {
    const { role } = member.up
    for (let count = 0; count < 2 * TIMING.electionTicks; count++) {
      member.up.tick()
      if (member.up.role !== role || member.up.hasOutput()) return
    }
  }

  #forget(member: Member, index: number): void {
    member.crash(false)
    const { disk } = member
    member.disk = {
      ...disk,
      hardState: { ...disk.hardState, commit: Math.min(disk.hardState.commit, index) },
      entries: member.stored(0, index + 1),
    }
    member.applied = member.applied.slice(0, index)
    member.start()
  }

  #deliver(how: 'deliver' | 'copy' | 'late' | 'drop', link: string, kind: string): void {
    const [from, to] = link.split('>').map(Number)
    const isMeant = (message: Message): boolean =>
      message.from === from && message.to === to && (kind === '' || message.kind.toLowerCase().startsWith(kind.toLowerCase()))
    const meant = (how === 'late' ? this.#copies : this.#network).filter(isMeant)
    if (meant.length === 0) this.#output.push('no such message')
    if (how === 'copy') {
      this.#copies.push(...meant)
      return
    }
    if (how === 'late') this.#copies = this.#copies.filter((message) => !isMeant(message))
    else this.#network = this.#network.filter((message) => !isMeant(message))
    for (const message of meant) {
      this.#output.push(`${how === 'drop' ? 'lost: ' : ''}${describeMessage(message)}`)
      if (how !== 'drop') this.#step(message)
    }
  }

  /** A replica stops when it learns that it has lost entries. */
  #step(message: Message): void {
    const member = this.#member(message.to)
    if (member.core === undefined) return
    try {
      member.step(message)
    } catch (error) {
      if (!(error instanceof LogLost)) throw error
      this.#output.push(`${message.to} ends: it has acknowledged everything to ${error.acknowledged}, and its log ends at ${error.found}`)
      member.crash(false)
    }
  }

  #transferSnapshot(link: string, isDone: boolean): void {
    const [from = 0, to = 0] = link.split('>').map(Number)
    const { up: core, snapshotsTo, applied } = this.#member(from)
    assert.ok(snapshotsTo.includes(to), `node ${from} has a pending snapshot for node ${to}`)
    snapshotsTo.splice(snapshotsTo.indexOf(to), 1)
    if (!isDone) {
      core.snapshotDone(to, undefined)
      return
    }
    const start = core.startAt(core.applied)
    assert.ok(start)
    const offer: Snapshot = { kind: 'snapshotOffer', from, to, term: core.term, start, formatVersion: 0 }
    const receiver = this.#member(to)
    this.#output.push(receiver.up.wouldInstall(offer) ? describeMessage(offer) : `${describeMessage(offer)}: not wanted`)
    receiver.receive(offer, applied)
    core.snapshotDone(to, start.index)
  }

  #settle(): void {
    for (let quiet = false; !quiet; ) {
      quiet = true
      for (const member of this.#up()) if (this.#finish(member)) quiet = false
      for (const message of this.#network.splice(0)) {
        if (this.#isCut(message.from, message.to)) continue
        this.#step(message)
        quiet = false
      }
    }
  }

  /** Whether there was anything to do. */
  #finish(member: Member): boolean {
    let isBusy = false
    this.#collect(member)
    // A write that the script started must be completed by the script.
    if (!member.isWriting && member.write() !== undefined) {
      member.written()
      isBusy = true
    }
    while (member.apply().length > 0) isBusy = true
    this.#collect(member)
    return isBusy
  }

  #collect(member: Member): void {
    member.collect()
    while (member.loads.length > 0) {
      for (const { to, from, end } of member.loads.splice(0)) member.up.loaded(to, member.stored(from, end))
      member.collect()
    }
    this.#network.push(...member.sent.splice(0))
    for (const { read, kind } of member.up.takeReads())
      this.#output.push(`read ${read} at ${member.node}: ${kind}, sees entry ${member.applied.length}`)
  }

  #isCut(from: NodeId, to: NodeId): boolean {
    if (this.#member(to).core === undefined) return true
    return this.#partitions.length > 0 && !this.#partitions.some((partition) => partition.includes(from) && partition.includes(to))
  }

  #member(node: NodeId): Member {
    const member = this.#members.get(node)
    assert.ok(member, `node ${node} belongs to the scenario`)
    return member
  }

  #up(): readonly Member[] {
    return [...this.#members.values()].filter(({ core }) => core !== undefined)
  }

  #reportRefusal(outcome: { readonly kind: 'appended' } | { readonly kind: 'refused'; readonly reason: string }): void {
    if (outcome.kind === 'refused') this.#output.push(`refused: ${outcome.reason}`)
  }

  /** Each node's state, with its view of the membership. */
  #states(): ReadonlyMap<string, string> {
    const states = new Map<string, string>()
    for (const [node, member] of this.#members) {
      states.set(`${node}`, stateOf(member))
      if (member.core !== undefined) states.set(`${node} conf`, describeConf(member.core.conf))
    }
    return states
  }
}

/** Nodes that join later learn the initial voters from the log. */
function bootstrapped(voters: readonly NodeId[]): Disk {
  const data = encodeConfChange(voters.map((node) => ({ kind: 'addVoter', node })))
  return { ...NO_DISK, hardState: { term: 1, vote: 0, commit: 1 }, entries: [{ index: 1, term: 1, kind: 'conf', data }] }
}

function stateOf({ core, disk, snapshotsTo }: Member): string {
  if (core === undefined) return 'is down'
  const { role, term, commit, applied, lastIndex } = core
  const first = disk.start.index
  const terms = Array.from({ length: lastIndex }, (_, at) => core.termAt(at + 1)).filter((each) => each !== undefined)
  const log = `${first > 0 ? `after ${first}: ` : ''}${terms.join(' ') || '-'}`
  const owed = snapshotsTo.length > 0 ? `, owes a snapshot to ${snapshotsTo.join(', ')}` : ''
  return `${role} in term ${term} | ${log} | commit ${commit}${applied < commit ? `, applied ${applied}` : ''}${owed}`
}

function confOperation(word: string): ConfChange[number] {
  const kinds: Readonly<Record<string, ConfChange[number]['kind']>> = { '+': 'addVoter', '~': 'addLearner', '-': 'remove' }
  const kind = kinds[word[0] ?? '']
  assert.ok(kind, `${word} is an operation on the membership`)
  return { kind, node: Number(word.slice(1)) }
}
