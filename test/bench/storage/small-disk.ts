// SPDX-License-Identifier: Apache-2.0
// A node on a small disk under steady load: consumers come and go, sessions stay offline, in the middle another program fills the disk for
// a minute, and the node is killed and started while it is full. The node must not exit, publishers must resume once space is freed, and
// offline sessions must keep their backlog. Requires root to mount a file system.
//
//   node dist/test/bench/storage/small-disk.js [MINUTES = 10] [MIB = 1024] [MESSAGES PER SECOND = 10000] [key=value …]
import { fetchText, residentKiB } from '../../cluster/process-figures.ts'
import { ServerProcess } from '../../cluster/server-process.ts'
import { LoadClient } from '../load-client.ts'
import { ImageDisk } from './image-disk.ts'

const PUBLISHERS = 4
const OFFLINE_SESSIONS = 10
const BACKLOG_PER_SECOND = 100
const BURST_MS = 100
const PAYLOAD = Buffer.alloc(1000, 'x')
/** How long the disk stays full. The node is killed and restarted halfway through. */
const FULL_MS = 60_000
/** A session stops waiting for its backlog after this much silence. */
const SILENCE_MS = 30_000

const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms))

interface Stay {
  readonly stayMs: number
  readonly offlineMs: number
  readonly clean: boolean
}

class SmallDiskLoad {
  readonly #disk: ImageDisk
  readonly #settings: readonly string[]
  #server: ServerProcess
  #isRunning = true
  /** Set while the node is down after a deliberate kill. */
  #isDown = false
  acknowledged = 0
  owed = 0
  received = 0
  readonly faults: string[] = []

  private constructor(disk: ImageDisk, settings: readonly string[], server: ServerProcess) {
    this.#disk = disk
    this.#settings = settings
    this.#server = server
    this.#watch()
  }

  static async start(disk: ImageDisk, settings: readonly string[]): Promise<SmallDiskLoad> {
    return new SmallDiskLoad(disk, settings, await ServerProcess.start({ directory: disk.directory, settings }))
  }

  get server(): ServerProcess {
    return this.#server
  }

  stopLoad(): void {
    this.#isRunning = false
  }

  async killAndStart(): Promise<void> {
    this.#isDown = true
    await this.#server.kill()
    process.stdout.write(this.#server.stderr)
    this.#server = await ServerProcess.spawn({ directory: this.#disk.directory, settings: this.#settings })
    this.#watch()
    this.#isDown = false
  }

  async stop(): Promise<number | string> {
    this.#isDown = true
    return this.#server.stop()
  }

  /** Restarts a client's work when its connection fails, because the node is killed midway. */
  async #again(work: () => Promise<void>): Promise<void> {
    while (this.#isRunning) await work().catch(() => pause(500))
  }

  async publish(topic: string, perSecond: number, onAcknowledged: (count: number) => void): Promise<void> {
    let round = 0
    const messages = Array.from({ length: Math.max(1, Math.round((perSecond * BURST_MS) / 1000)) }, (_, at) => at)
    await this.#again(async () => {
      const client = await LoadClient.connect(this.#server.port, `publisher-${topic}`, { clean: true })
      for (let dueMs = performance.now(); this.#isRunning; dueMs = Math.max(dueMs + BURST_MS, performance.now() - 1000)) {
        await pause(Math.max(0, dueMs - performance.now()))
        const names = messages.map((at) => ({ topic: `${topic}/${(round + at) % 50}`, payload: PAYLOAD }))
        round++
        onAcknowledged(await client.publish(names))
      }
      await client.disconnect()
    })
  }

  /** Connects, reads the backlog and disconnects. */
  async reconnectRepeatedly(clientId: string, filter: string, perSecond: number, { stayMs, offlineMs, clean }: Stay): Promise<void> {
    await this.#again(async () => {
      const client = await LoadClient.connect(this.#server.port, clientId, { clean })
      if (!client.sessionPresent) await client.subscribe(filter, 1)
      // Messages that arrive immediately are the backlog.
      let before = 0
      do {
        before = client.received
        await pause(stayMs)
      } while (client.received - before > (1.5 * perSecond * stayMs) / 1000)
      this.received += client.received
      await client.disconnect()
      await pause(offlineMs)
    })
  }

  #watch(): void {
    const server = this.#server
    void server.exited.then((code) => {
      if (!this.#isDown) this.faults.push(`the node ended with ${code}: ${server.stderr.slice(-600)}`)
    })
  }
}

async function sample(load: SmallDiskLoad, disk: ImageDisk, beganMs: number): Promise<void> {
  let before = 0
  let heldMs = 0
  for (let second = 0; load.faults.length === 0; second++) {
    await pause(1000)
    const rate = load.acknowledged - before
    before = load.acknowledged
    heldMs = rate === 0 ? heldMs + 1000 : 0
    if (second % 10 !== 0 && heldMs !== 1000) continue
    const ready = await fetchText(load.server, '/health/ready').catch(() => ({ status: 0, text: 'no answer' }))
    const seconds = Math.round((performance.now() - beganMs) / 1000)
    // The node has just been killed.
    if (ready.status === 0) continue
    const { now } = residentKiB(load.server)
    const line = {
      seconds,
      rate,
      freeMiB: disk.freeMiB,
      residentMiB: Math.round(now / 1024),
      received: load.received,
      status: ready.status,
    }
    process.stdout.write(`${JSON.stringify(line)} ${ready.text.slice(0, 300)}\n`)
  }
}

async function main([minutes = '10', mib = '1024', perSecond = '10000', ...settings]: readonly string[]): Promise<void> {
  const disk = new ImageDisk(Number(mib))
  const load = await SmallDiskLoad.start(disk, settings)
  try {
    const offline = Array.from({ length: OFFLINE_SESSIONS }, (_, at) => `away-${at}`)
    for (const clientId of offline) {
      const client = await LoadClient.connect(load.server.port, clientId, { clean: false })
      await client.subscribe('owed/#', 1)
      await client.disconnect()
    }
    const beganMs = performance.now()
    const rate = Number(perSecond) / PUBLISHERS
    const working = [
      ...Array.from({ length: PUBLISHERS }, (_, at) => load.publish(`live/${at}`, rate, (count) => (load.acknowledged += count))),
      load.publish('owed', BACKLOG_PER_SECOND, (count) => (load.owed += count)),
      load.reconnectRepeatedly('reader-0', 'live/0/#', rate, { stayMs: 5_000, offlineMs: 5_000, clean: false }),
      load.reconnectRepeatedly('reader-1', 'live/1/#', rate, { stayMs: 2_000, offlineMs: 10_000, clean: false }),
      load.reconnectRepeatedly('visitor', 'live/2/#', rate, { stayMs: 3_000, offlineMs: 3_000, clean: true }),
    ]
    void sample(load, disk, beganMs)
    const halfMs = (Number(minutes) * 60_000 - FULL_MS) / 2
    const say = (words: string): void => void process.stdout.write(`-- ${words}\n`)
    await pause(halfMs)
    say('another program fills the disk')
    disk.fill()
    await pause(FULL_MS / 2)
    say('kill -9, and a start')
    await load.killAndStart()
    await pause(FULL_MS / 2)
    say('the other program gives the room back')
    disk.clear()
    const clearedMs = performance.now()
    const before = load.acknowledged
    while (load.acknowledged === before && performance.now() - clearedMs < 60_000) await pause(50)
    say(`publishers went on after ${Math.round(performance.now() - clearedMs)} ms`)
    await pause(halfMs)
    load.stopLoad()
    await Promise.all(working)
    const missed: number[] = []
    for (const clientId of offline) {
      const client = await LoadClient.connect(load.server.port, clientId, { clean: false })
      let before = 0
      for (let silentMs = 0; silentMs < SILENCE_MS && client.received < load.owed; silentMs += 100) {
        await pause(100)
        if (client.received > before) silentMs = 0
        before = client.received
      }
      missed.push(load.owed - client.received)
      client.destroy()
    }
    say(`acknowledged ${load.acknowledged}, expected by the offline sessions ${load.owed}, of these missed ${missed.join(', ')}`)
    say(`exit code ${await load.stop()}`)
    for (const fault of load.faults) say(`WRONG: ${fault}`)
    process.stdout.write(load.server.stderr)
  } finally {
    await load.server.kill()
    disk.remove()
  }
}

await main(process.argv.slice(2))
process.exit()
