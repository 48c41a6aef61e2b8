// SPDX-License-Identifier: Apache-2.0
// The policy key `archive` on one node: its validation, queue features on top of packs, every kind of store, backups and restores.
import assert from 'node:assert/strict'
import { renameSync } from 'node:fs'
import { test } from 'node:test'
import type { ConfirmChannel, GetMessage } from 'amqplib'
import { stringify } from 'smol-toml'
import { connectAmqp, openChannel } from '../amqp/amqp-nodes.ts'
import { range } from '../amqp/numbered-messages.ts'
import { directoryArchive, pathsIn, Site } from '../backups/site.ts'
import { PASSWORD } from '../connector-api.ts'
import { launchChromium, logIn, openPage } from '../console-browser.ts'
import { eventually, until } from '../eventually.ts'
import { refused } from '../operator-command.ts'
import { metric } from '../process-figures.ts'
import { temporaryDirectory } from '../server-process.ts'
import { BODY_BYTES, consumeUntil, idOf, publishIds, takeIds } from './queued-bodies.ts'
import { startStores } from './real-stores.ts'

const PACK_BYTES = 256 * 1024
/** More than the leader's cache holds, so that consumers get them from packs. */
const COUNT = 600
const PIECES_READ = 'robustmq_archive_pieces_total{from="archive"}'
const SEGMENTS = { engine: { segment_bytes: '1MiB' } }

type Client = Pick<Site, 'ports'> & { readonly login?: string }

interface Shown {
  readonly archive?: string
  readonly archived?: { readonly packs: number; readonly messages: number; readonly bytes: number }
}

const archiveAt = (name: string, path: string) => ({ ...directoryArchive(name, path), pack_bytes: PACK_BYTES })
const packsIn = (directory: string): readonly string[] => pathsIn(directory).filter((path) => path.endsWith('.pack'))

/** `login` names a tenant's user. */
async function channelOf({ ports, login }: Client): Promise<ConfirmChannel> {
  return await openChannel(await connectAmqp({ url: `amqp://${login === undefined ? '' : `${login}@`}127.0.0.1:${ports.amqp}` }))
}

const show = async (site: Site, queue: string): Promise<Shown> => (await site.api.ask('GET', `/amqp/queues/${queue}`)) as Shown

const setPolicy = (site: Site, pattern: string, definition: object, more: object = {}, query = ''): Promise<unknown> =>
  site.api.ask('PUT', `/amqp/policies/deep${query}`, { pattern, definition, ...more })

/** Waits until the disk holds little more than a head and a tail for this many backlogs. */
const untilEvicted = (site: Site, backlogs = 1): Promise<void> =>
  eventually(async () => {
    const [log] = (await site.list<{ bytes: number; holdsQueues?: boolean }>('/logs')).filter(({ holdsQueues }) => holdsQueues)
    assert.ok((log?.bytes ?? Number.NaN) < backlogs * 8 * PACK_BYTES, `the log has ${log?.bytes} bytes`)
  })

/** Confirms a few messages at a time, because an entry is never divided between the head and a pack. */
async function fill(site: Client, queue: string, from = 0, to = COUNT, priority = 0): Promise<void> {
  const channel = await channelOf(site)
  for (let id = from; id < to; id += 4) await publishIds(channel, queue, id, Math.min(id + 4, to), { priority })
}

async function assertDrains(site: Client, queue: string, ids: readonly number[]): Promise<void> {
  assert.deepEqual(await takeIds(await channelOf(site), queue, ids.length), ids)
  assert.equal((await (await channelOf(site)).checkQueue(queue)).messageCount, 0)
}

test('queues with an archive', async (context) => {
  const [cold, warm] = [temporaryDirectory(context), temporaryDirectory(context)]
  const site = await Site.start(
    context,
    stringify({ ...SEGMENTS, archive: [{ ...archiveAt('cold', cold), max_age: '1s' }, archiveAt('warm', warm)] }),
  )
  let channel = await channelOf(site)
  const untilNoPacks = (): Promise<void> => eventually(() => assert.deepEqual([cold, warm].flatMap(packsIn), []))
  await channel.assertQueue('jobs')

  await context.test('a policy that cannot work is refused', async () => {
    await assert.rejects(setPolicy(site, '.*', { archive: 'glacier' }), /there is no archive 'glacier': use one of cold, warm/)
    await assert.rejects(setPolicy(site, '.*', { archive: 7 }), /'archive' must be a string/)
    await assert.rejects(setPolicy(site, '.*', { archive: 'cold' }, {}, '?operator=true'), /an operator policy cannot set 'archive'/)
    for (const applyTo of ['streams', 'exchanges'])
      await assert.rejects(setPolicy(site, '.*', { archive: 'cold' }, { applyTo }), /is for classic and quorum queues/)
    const policies = ['cold', 'glacier'].map((archive) => ({ vhost: '/', name: archive, pattern: archive, definition: { archive } }))
    await assert.rejects(site.api.ask('POST', '/amqp/definitions', { policies }), /there is no archive 'glacier'/)
    assert.deepEqual(await site.list('/amqp/policies'), [])
  })

  await context.test('a dry run says what happens, and the queue shows its archive', async () => {
    const preview = JSON.stringify(await setPolicy(site, '.*', { archive: 'cold' }, {}, '?dryRun=true'))
    assert.match(preview, /in queue 'jobs' in vhost '\/', a large backlog moves to the archive 'cold'/)
    assert.equal((await show(site, 'jobs')).archive, undefined)
    await site.ctl('policies', 'put', 'deep', '.*', 'archive=cold')
    await fill(site, 'jobs')
    await untilEvicted(site)
    await eventually(async () => assert.equal((await show(site, 'jobs')).archived?.packs, packsIn(cold).length))
    assert.match(await site.ctl('queues', 'show', 'jobs'), /archive +cold\n.*archived +packs \d+/s)
    assert.match(JSON.stringify(await site.api.ask('DELETE', '/amqp/policies/deep?dryRun=true')), /stays on disk instead of moving/)
    const browser = await launchChromium()
    try {
      const page = await openPage(context, browser, `http://127.0.0.1:${site.ports.httpPort}/#/queues/jobs`)
      await logIn(page, PASSWORD)
      await page.locator('.figures div', { hasText: /^Archived in cold[\d.]+ MiB$/ }).waitFor()
    } finally {
      await browser.close()
    }
  })

  await context.test("an export reads the packs, which the archive's max_age does not expire", async () => {
    const exported: number[] = []
    for (let after: string | undefined = ''; after !== undefined; ) {
      const page = await site.api.ask('GET', `/amqp/queues/jobs/export${after && `?after=${after}`}`)
      const { data, meta } = page as { data: { properties: { messageId: string } }[]; meta?: { next?: string } }
      exported.push(...data.map(({ properties }) => Number(properties.messageId)))
      after = meta?.next
    }
    assert.deepEqual(exported, range(0, COUNT))
  })

  await context.test('an unacknowledged message keeps only its own pack, and is redelivered from there after a kill', async () => {
    assert.deepEqual(await takeIds(await channelOf(site), 'jobs', 100), range(0, 100))
    assert.equal(idOf((await channel.get('jobs')) as GetMessage), 100)
    await assertDrains(site, 'jobs', range(101, COUNT))
    await eventually(() => assert.equal(packsIn(cold).length, 1))
    await site.process.kill()
    await site.start()
    channel = await channelOf(site)
    await assertDrains(site, 'jobs', [100])
    await untilNoPacks()
  })

  await context.test('each priority has its own packs', async () => {
    await channel.assertQueue('ranked', { maxPriority: 2 })
    await Promise.all([fill(site, 'ranked', COUNT, 2 * COUNT, 1), fill(site, 'ranked', 0, COUNT, 2)])
    await untilEvicted(site, 2)
    await assertDrains(site, 'ranked', range(0, 2 * COUNT))
    await untilNoPacks()
  })

  await context.test('a length limit dead-letters packed messages of a quorum queue', async () => {
    await channel.assertQueue('capped', { deadLetterExchange: '', deadLetterRoutingKey: 'jobs', arguments: { 'x-queue-type': 'quorum' } })
    await fill(site, 'capped')
    await untilEvicted(site)
    await site.api.ask('PUT', '/amqp/policies/cap', { pattern: '^capped$', priority: 1, definition: { archive: 'cold', 'max-length': 50 } })
    await assertDrains(site, 'jobs', range(0, COUNT - 50))
    await assertDrains(site, 'capped', range(COUNT - 50, COUNT))
    await untilNoPacks()
  })

  await context.test('another archive takes the later messages, and without a policy the packs are still read', async () => {
    await fill(site, 'jobs')
    await untilEvicted(site)
    await setPolicy(site, '.*', { archive: 'warm' })
    await fill(site, 'jobs', COUNT, 2 * COUNT)
    await untilEvicted(site)
    assert.ok(packsIn(cold).length > 10 && packsIn(warm).length > 10)
    await site.api.ask('DELETE', '/amqp/policies/deep')
    await fill(site, 'jobs', 2 * COUNT, 3 * COUNT)
    assert.ok(((await show(site, 'jobs')).archived?.bytes ?? Number.NaN) < 2 * COUNT * BODY_BYTES)
    await assertDrains(site, 'jobs', range(0, 3 * COUNT))
    await untilNoPacks()
  })

  await context.test('a missing pack stops its queue until it is back', async () => {
    await setPolicy(site, '.*', { archive: 'cold' })
    await fill(site, 'jobs')
    await untilEvicted(site)
    const path = `${cold}/${packsIn(cold)[5]}`
    renameSync(path, `${warm}/moved`)
    const draining = assertDrains(site, 'jobs', range(0, COUNT))
    await until(() => /the messages of a queue could not be read.*put the object there/.test(site.process.stderr))
    renameSync(`${warm}/moved`, path)
    await draining
  })

  await context.test('purging and deleting a queue delete its packs', async () => {
    for (const empty of [() => channel.purgeQueue('jobs'), () => channel.deleteQueue('jobs')]) {
      await fill(site, 'jobs')
      await untilEvicted(site)
      assert.equal((await empty()).messageCount, COUNT)
      await untilNoPacks()
    }
  })
})

test('backups of a queue with packs', async (context) => {
  const [cold, files] = [temporaryDirectory(context), temporaryDirectory(context)]
  const plain = { ...SEGMENTS, archive: [archiveAt('cold', cold)] }
  const withPoints = stringify({ ...plain, backup: { archive: 'cold', interval: '1h' } })
  const site = await Site.start(context, stringify(plain))
  await (await channelOf(site)).assertQueue('jobs')
  await setPolicy(site, '^jobs$', { archive: 'cold' })
  await fill(site, 'jobs')
  await untilEvicted(site)
  assert.deepEqual(await takeIds(await channelOf(site), 'jobs', 50), range(0, 50))

  await context.test('a backup file warns, and restores the unsettled messages while the packs exist', async (step) => {
    const { stderr } = await site.tryCtl('backup', `${files}/backup`)
    assert.match(stderr, /warning: queues have messages in the archive 'cold', and this file only refers to them/)
    const restored = await Site.plan(step, stringify(plain))
    await restored.restore('restore', `${files}/backup`)
    await restored.start()
    await assertDrains(restored, 'jobs', range(50, COUNT))
  })

  await context.test('a restore from the snapshot of an archive revives nothing', async (step) => {
    await site.pack()
    await fill(site, 'jobs', COUNT, 2 * COUNT)
    await untilEvicted(site)
    const restored = await Site.plan(step, stringify(plain))
    const report = JSON.parse(await restored.restore('ctl', 'archive', 'restore', '--output', 'json'))
    assert.deepEqual([report.archivedMessages, report.packs], [0, 0])
    assert.match(report.missing.at(-1), /also those in packs.*the queues start empty/)
    await restored.start()
    await restored.process.untilWritten('queue=jobs')
    await fill(restored, 'jobs', 7, 8)
    await assertDrains(restored, 'jobs', [7])
  })

  await context.test('once packs are consumed, the file is restored only with --allow-partial, and they are skipped', async (step) => {
    const [oldest] = packsIn(cold)
    assert.deepEqual(await takeIds(await channelOf(site), 'jobs', 100), range(50, 150))
    await until(async () => !packsIn(cold).includes(oldest ?? '') && (await show(site, 'jobs')).archived?.packs === packsIn(cold).length)
    const restored = await Site.plan(step, stringify(plain))
    await refused(restored.tryRestore(['restore', `${files}/backup`, '--take-over']), /archived messages cannot be read/)
    await restored.restore('restore', `${files}/backup`, '--take-over', '--allow-partial')
    await restored.start()
    const ids: number[] = []
    await consumeUntil(await channelOf(restored), 'jobs', (message) => ids.push(idOf(message)) > 0 && ids.at(-1) === 199)
    assert.deepEqual(ids.slice(-50), range(150, 200))
    assert.ok(ids.length < 150)
    await eventually(async () => assert.equal((await (await channelOf(restored)).checkQueue('jobs')).messageCount, COUNT - 200))
    await assertDrains(restored, 'jobs', range(200, COUNT))
  })

  await context.test('a recovery point keeps its packs, for a rescue and a restore', async (step) => {
    await site.process.stop()
    site.config = withPoints
    await site.start()
    const point = await site.writePoint()
    await assertDrains(site, 'jobs', range(150, 2 * COUNT))
    await (await channelOf(site)).deleteQueue('jobs')
    await eventually(async () => assert.equal((await site.list<{ packs: number }>('/archives'))[0]?.packs, 0))
    assert.match(await site.ctl('backups', 'rescue', '--queue', 'jobs', '--point', point), /rescued 1050 messages/)
    await untilEvicted(site)
    await assertDrains(site, 'jobs', range(150, 2 * COUNT))
    const restored = await Site.plan(step, withPoints)
    await restored.restore('restore', '--archive', 'cold', '--point', point)
    await restored.start()
    await assertDrains(restored, 'jobs', range(150, 2 * COUNT))
  })
})

test("a tenant's queue uses only a granted archive, within its quotas", async (context) => {
  const cold = temporaryDirectory(context)
  const archive = [archiveAt('cold', cold), archiveAt('secret', temporaryDirectory(context))]
  const site = await Site.start(context, stringify({ ...SEGMENTS, archive }))
  const tenant = { ports: site.ports, login: 'acme%2Bann:password%20of%20ann' }
  const setTenant = (settings: object) => site.api.ask('PATCH', '/tenants/acme', { settings })
  const nameArchive = (name: string) => setPolicy(site, '.*', { archive: name }, {}, '?tenant=acme')
  const shown = (): Promise<Shown> => show(site, 'jobs?tenant=acme')
  await site.createTenant('acme')
  await assert.rejects(nameArchive('cold'), /there is no archive 'cold': none is available/)
  await setTenant({ archives: ['cold'], stored_bytes: '4MiB' })
  await eventually(() => nameArchive('cold'))
  await assert.rejects(nameArchive('secret'), /there is no archive 'secret': use one of cold"/)
  await (await channelOf(tenant)).assertQueue('jobs')

  await context.test('packed messages do not count towards stored_bytes', async () => {
    for (let id = 0; id < 400; id += 20) {
      await fill(tenant, 'jobs', id, id + 20)
      await untilEvicted(site)
    }
    assert.ok(packsIn(cold).length > 30 && packsIn(cold).every((path) => /\/tenants\/\d+\//.test(path)))
  })

  await context.test('packing stops at archived_bytes, and resumes when consumers have freed some', async () => {
    await setTenant({ archived_bytes: '8MiB', stored_bytes: '1GiB' })
    await eventually(async () => {
      const { quotas } = (await site.api.ask('GET', '/tenants/acme/usage')) as { quotas: { name: string; refusals: number }[] }
      assert.equal(quotas.find(({ name }) => name === 'archived_bytes')?.refusals, 1)
    })
    const [oldest = '', before] = [packsIn(cold)[0], packsIn(cold).at(-1)]
    await fill(tenant, 'jobs', 400, 480)
    assert.deepEqual(await takeIds(await channelOf(tenant), 'jobs', 40), range(0, 40))
    // Deleting a pack takes longer than writing one would.
    await until(() => !packsIn(cold).includes(oldest))
    assert.equal(packsIn(cold).at(-1), before)
    assert.deepEqual(await takeIds(await channelOf(tenant), 'jobs', 260), range(40, 300))
    await until(() => packsIn(cold).at(-1) !== before)
  })

  await context.test('after a revocation, an alarm is raised, and the packs are still read and deleted', async () => {
    await setTenant({ archives: [] })
    await eventually(async () => assert.equal((await shown()).archive, undefined))
    await eventually(async () =>
      assert.match(JSON.stringify(await site.api.ask('GET', '/tenants/acme/usage')), /'cold' is no longer granted/),
    )
    await site.process.stop()
    await site.start()
    await assertDrains(tenant, 'jobs', range(300, 480))
    await eventually(() => assert.deepEqual(packsIn(cold), []))
  })
})

test('a queue is archived in S3, MariaDB, PostgreSQL and Redis', async (context) => {
  const stores = await startStores(context)
  if (stores === undefined) return
  const archive = stores.map(({ name, port, tableAt }) => ({ name, ...tableAt(port), pack_bytes: PACK_BYTES, delete_after: '1s' }))
  const site = await Site.start(context, stringify({ ...SEGMENTS, archive }))
  await (await channelOf(site)).assertQueue('jobs')
  for (const { name } of stores) {
    await setPolicy(site, '^jobs$', { archive: name })
    await fill(site, 'jobs')
    await untilEvicted(site)
    const before = await metric(site.process, PIECES_READ)
    await assertDrains(site, 'jobs', range(0, COUNT))
    assert.ok((await metric(site.process, PIECES_READ)) > before)
    await eventually(async () => assert.equal((await show(site, 'jobs')).archived, undefined))
  }
})
