// SPDX-License-Identifier: Apache-2.0
// Cheaper versions of prom-client's active handle metrics. The library enumerates handles six times per scrape, 80 ms at 14,000
// connections; one list of resource names takes under 2 ms.
import { Gauge, type Registry } from 'prom-client'

/** Handle class by Node.js resource name. */
const HANDLES: ReadonlyMap<string, string> = new Map([
  ['TCPSocketWrap', 'Socket'],
  ['PipeWrap', 'Socket'],
  ['TCPServerWrap', 'Server'],
  ['PipeServerWrap', 'Server'],
  ['TTYWrap', 'WriteStream'],
  ['ProcessWrap', 'ChildProcess'],
  ['UDPWrap', 'Socket'],
  ['FSEventWrap', 'FSWatcher'],
  ['MessagePort', 'MessagePort'],
])
const TIMERS: ReadonlySet<string> = new Set(['Timeout', 'Immediate'])

type Counts = ReadonlyMap<string, number>

const KINDS = {
  handles: { help: 'Active Node.js handles', typeOf: (resource: string) => HANDLES.get(resource) },
  requests: {
    help: 'Active Node.js requests',
    typeOf: (resource: string) => (HANDLES.has(resource) || TIMERS.has(resource) ? undefined : resource),
  },
  resources: { help: 'Resources that keep the process running', typeOf: (resource: string) => resource },
} as const

/** Replaces the library's metrics of the same names. */
export function exposeActiveResources(registry: Registry): void {
  let counts: Counts = new Map()
  const registers = [registry]
  for (const [kind, { help, typeOf }] of Object.entries(KINDS)) {
    registry.removeSingleMetric(`nodejs_active_${kind}`)
    registry.removeSingleMetric(`nodejs_active_${kind}_total`)
    new Gauge({
      name: `nodejs_active_${kind}`,
      help: `${help}, by type.`,
      labelNames: ['type'],
      registers,
      collect() {
        // Metrics are collected in registration order, so the first refreshes the counts.
        if (kind === 'handles') counts = countResources()
        this.reset()
        for (const [type, count] of byType(counts, typeOf)) this.set({ type }, count)
      },
    })
    new Gauge({
      name: `nodejs_active_${kind}_total`,
      help: `${help}.`,
      registers,
      collect() {
        this.set([...byType(counts, typeOf).values()].reduce((sum, count) => sum + count, 0))
      },
    })
  }
}

function countResources(): Counts {
  const counts = new Map<string, number>()
  for (const name of process.getActiveResourcesInfo()) counts.set(name, (counts.get(name) ?? 0) + 1)
  return counts
}

function byType(counts: Counts, typeOf: (resource: string) => string | undefined): Counts {
  const types = new Map<string, number>()
  for (const [resource, count] of counts) {
    const type = typeOf(resource)
    if (type !== undefined) types.set(type, (types.get(type) ?? 0) + count)
  }
  return types
}
