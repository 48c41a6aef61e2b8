// SPDX-License-Identifier: Apache-2.0
// Archives for a restore, which outlast an outage of their stores: giving up would discard everything that was read.
import { Backoff } from '#base/async/backoff'
import { sleep } from '#base/async/sleep'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Ports } from '#base/port/ports'
import type { Archive, Archives, PackStore } from '#contract/client/pack-store'
import { conditionOf } from './backend.ts'

const PATIENCE_MINUTES = 10
const BACKOFF = { initialMs: 500, maxMs: 15_000 }
const NOTICE_INTERVAL_MS = 10_000

type PatientPorts = Pick<Ports, 'clock' | 'random'>

/** Repeats reads and listings. `say` gets a line of progress while a store fails. */
export function patientArchives(ports: PatientPorts, archives: Archives, say: (line: string) => void): Archives {
  const all = archives.all().map((archive): Archive => ({ ...archive, store: patientStore(ports, archive.store, say) }))
  return { all: () => all, get: (name) => all.find((archive) => archive.name === name) }
}

function patientStore({ clock, random }: PatientPorts, store: PackStore, say: (line: string) => void): PackStore {
  let hasResponded = false
  let saidMs = Number.NEGATIVE_INFINITY
  const repeat = async <Result>(call: () => Promise<Result>): Promise<Result> => {
    const deadlineMs = clock.monotonic() + PATIENCE_MINUTES * 60_000
    for (const backoff = new Backoff(BACKOFF, random); ; await sleep(clock, backoff.next())) {
      try {
        const result = await call()
        hasResponded = true
        return result
      } catch (error) {
        // A store that has never responded probably has a wrong address.
        hasResponded ||= conditionOf(error) === 'busy'
        if (!isPlatformError(error, ERROR_CODES.unreachable) || !hasResponded || clock.monotonic() >= deadlineMs) throw error
        if (clock.monotonic() - saidMs < NOTICE_INTERVAL_MS) continue
        saidMs = clock.monotonic()
        say(`${error.message}; trying again for up to ${Math.ceil((deadlineMs - saidMs) / 60_000)} minutes`)
      }
    }
  }
  return {
    put: (name, parts, options) => store.put(name, parts, options),
    remove: (names) => store.remove(names),
    read: (name, ranges) => repeat(() => store.read(name, ranges)),
    list: (prefix, after) => repeat(() => store.list(prefix, after)),
  }
}
