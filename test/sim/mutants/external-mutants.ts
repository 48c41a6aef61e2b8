// SPDX-License-Identifier: Apache-2.0
// Injected bugs in external storage, which its simulation must detect.
import type { Mutant } from './mutant.ts'

/** The number of seeds within which each mutant must be detected. */
const SEEDS_MAX = 300

const SWEEPER = 'src/engine/archive/intake/intake-sweeper.js'
const CLOSER = 'src/engine/archive/intake/epoch-closer.js'
const PIN_GATE = 'src/engine/log/append/pin-gate.js'
const INTAKE = 'src/engine/external/intake.js'

type ExternalMutant = Omit<Mutant, 'rule' | 'hunt' | 'seedsMax'>

const INJECTED: readonly ExternalMutant[] = [
  {
    name: 'external-pinned-epoch-is-retired',
    file: SWEEPER,
    from: ' && !pinned.has(epoch)',
    to: '',
    expected: ['deletion'],
  },
  {
    name: 'external-epoch-is-retired-before-it-is-sealed',
    scenario: 'every upload takes',
    file: SWEEPER,
    from: 'epoch < sealedBefore &&',
    to: 'epoch <= sealedBefore &&',
    expected: ['pointer', 'deletion'],
  },
  {
    name: 'external-epoch-is-unpinned-before-its-packs',
    file: 'src/engine/log/state/intake-table.js',
    from: 'needs(owner, epoch) {',
    to: 'needs(owner, epoch) { return false;',
    expected: ['deletion'],
  },
  {
    name: 'external-epoch-is-unpinned-before-packs-are-confirmed',
    scenario: 'slow to read',
    file: CLOSER,
    from: 'const to = releasableTo(stripe.machine);',
    to: 'const to = Math.max(0, ...stripe.machine.archive.series.map(({ progress }) => progress.end));',
    expected: ['deletion'],
  },
  {
    name: 'external-epoch-is-unpinned-without-closing',
    scenario: 'uploads return after',
    file: CLOSER,
    from: 'intake.closedBefore(owner) <= pin.epoch',
    to: 'false',
    expected: ['pointer', 'deletion'],
  },
  {
    name: 'external-pointer-of-an-unpinned-epoch-is-accepted',
    file: PIN_GATE,
    from: "this.#pinned.includes(epoch) ? 'admitted' : 'unpinned'",
    to: "'admitted'",
    expected: ['pointer', 'deletion'],
  },
  {
    name: 'external-pointer-of-a-closed-epoch-is-accepted',
    scenario: 'uploads return after',
    file: PIN_GATE,
    from: "return 'late';",
    to: "return 'admitted';",
    expected: ['pointer', 'deletion'],
  },
  {
    name: 'external-sealed-epoch-is-pinned',
    scenario: 'uploads return after',
    file: 'src/engine/external/intake-epochs.js',
    from: ' || pin.epoch < sealedBefore(counter)',
    to: '',
    expected: ['pointer', 'deletion'],
  },
  {
    name: 'external-late-put-is-never-swept',
    scenario: 'puts land late',
    file: SWEEPER,
    from: 'await this.#sweep(archive.name, pending);',
    to: 'await this.#sweep(archive.name, pending); for (let epoch = 0; epoch < pending.sealedBefore; epoch++) if (!pending.pinned.has(epoch)) (this[archive.name] ??= new Set()).add(epoch);',
    also: { file: SWEEPER, from: '!pinned.has(epoch)', to: '!pinned.has(epoch) && !this[archive]?.has(epoch)' },
    expected: ['liveness'],
  },
  {
    name: 'external-pointer-is-appended-although-its-put-has-failed',
    scenario: 'puts land late',
    file: 'src/engine/external/upload.js',
    from: '[bytes], options);',
    to: '[bytes], options).catch(() => {});',
    expected: ['pointer'],
  },
  {
    name: 'external-batches-are-appended-in-the-order-of-uploads',
    scenario: 'every upload takes',
    file: INTAKE,
    from: 'entry.ready = withPointers;',
    to: 'entry.ready = withPointers; const own = this.#queues.get(key); if (own?.includes(entry)) own.unshift(...own.splice(own.indexOf(entry), 1));',
    expected: ['got', 'is stored after', 'order', 'protocol'],
  },
  {
    name: 'external-extent-is-not-held',
    scenario: 'slow to read',
    file: 'src/messaging/consumer/consumer.js',
    from: 'return liveEnd;',
    to: 'return end;',
    expected: ['without progress', 'liveness', 'got'],
  },
  {
    name: 'external-small-payload-stays-in-the-log',
    file: 'src/contract/record/external-record.js',
    from: 'record.end > record.payloadStart &&',
    to: 'record.end > record.payloadStart + POINTER_BYTES &&',
    expected: ['disk'],
  },
  {
    name: 'external-outage-refuses-local-topics',
    scenario: 'the stores go down',
    file: INTAKE,
    from: 'const writer = this.#writerOf(description);',
    to: 'const writer = this.#writerOf(description); if (this.failures().length > 0) return deferCallback(done, BUSY);',
    expected: ['isolation'],
  },
]

const IN_TENANTS: readonly ExternalMutant[] = [
  {
    name: 'tenants-share-an-intake-writer',
    file: INTAKE,
    from: 'const tenant = tenantOf(description);',
    to: 'const tenant = DEFAULT_TENANT;',
    expected: ['tenant'],
  },
  {
    name: 'tenants-packs-outlive-their-logs',
    file: 'src/engine/archive/write/sweeper.js',
    from: 'if (isGone(log))',
    to: 'if (isGone(log) && parsed.tenant === DEFAULT_TENANT)',
    expected: ['liveness'],
  },
]

const huntedIn = (hunt: Mutant['hunt'], mutants: readonly ExternalMutant[]): readonly Mutant[] =>
  mutants.map((injected) => ({ ...injected, rule: 'external', hunt, seedsMax: SEEDS_MAX }))

export const EXTERNAL_MUTANTS: readonly Mutant[] = [...huntedIn('external', INJECTED), ...huntedIn('tenant-archives', IN_TENANTS)]
