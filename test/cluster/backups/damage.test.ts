// SPDX-License-Identifier: Apache-2.0
// Objects that are lost or corrupt: the status and the list say so, the writer replaces its own, and a take-over does not pass over them.
import assert from 'node:assert/strict'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { stringify } from 'smol-toml'
import { eventually } from '../eventually.ts'
import { refused } from '../operator-command.ts'
import { temporaryDirectory } from '../server-process.ts'
import type { BackupStatus } from './deployment.ts'
import { directoryArchive, numbered, pathsIn, Site } from './site.ts'

const flip = (file: string): void => {
  const bytes = readFileSync(file)
  bytes.writeUInt8(bytes.readUInt8(bytes.length >> 2) ^ 1, bytes.length >> 2)
  writeFileSync(file, bytes)
}
const DAMAGES = { missing: (file: string) => rmSync(file), corrupt: flip }

const statusOf = async (site: Site) => (await site.api.ask('GET', '/backups')) as BackupStatus & { readonly damagedPoints?: number }

const damagedPointsOf = async (site: Site): Promise<readonly string[]> =>
  (await site.list<{ id: string; state: string }>('/backups/points')).flatMap(({ id, state }) => (state === 'damaged' ? id : []))

test('objects of the backup', { timeout: 600_000 }, async (context) => {
  const vault = temporaryDirectory(context)
  const config = stringify({ archive: [directoryArchive('vault', vault)], backup: { archive: 'vault', interval: '1d' } })
  const [site, spare] = [await Site.start(context, config), await Site.plan(context, config)]
  const within = (folder: string): readonly string[] =>
    pathsIn(vault)
      .filter((name) => name.includes(`/${folder}/`))
      .sort()
  const first = await site.writePoint()
  for (const topic of numbered('idle')) await site.produce(topic.replace(' ', '-'), ['changed since its base'])
  await site.writePoint()

  for (const [flaw, damage] of Object.entries(DAMAGES))
    await context.test(
      `a point that needs ${flaw} entries is marked until they are back, and only their groups are copied again`,
      async () => {
        await site.publish('plant/a', numbered(flaw))
        const marked = await site.writePoint()
        const [name = '', bases] = [within('entries').at(-1), within('bases').length]
        const intact = readFileSync(`${vault}/${name}`)
        damage(`${vault}/${name}`)
        await site.writePoint()
        assert.match(await spare.restore('restore', '--archive', 'vault', '--check'), /the point is intact/)
        assert.ok(within('bases').length - bases <= 4, `${within('bases').length - bases} of 10 groups were copied`)
        assert.deepEqual(await damagedPointsOf(site), [marked])
        assert.match(await site.ctl('backups', 'list'), new RegExp(`${marked} .* damaged +${name} is ${flaw}`))
        assert.deepEqual({ ...(await statusOf(site)), state: 'ok', damagedPoints: 1 }, await statusOf(site))

        writeFileSync(`${vault}/${name}`, intact)
        await site.writePoint()
        assert.deepEqual(await damagedPointsOf(site), [])
      },
    )

  await context.test('the marks of a corrupt table and a lost base outlast a restart', async () => {
    flip(`${vault}/${within('tables').at(-1)}`)
    rmSync(`${vault}/${within('bases')[0]}`)
    const last = await site.writePoint()
    await site.process.stop()
    await site.start()
    await site.writePoint()
    const marked = await damagedPointsOf(site)
    assert.deepEqual([marked.includes(first), marked.includes(last)], [true, false])
    await spare.restore('restore', '--archive', 'vault')
    await spare.start()
    assert.deepEqual(await spare.stored('plant/a'), [...numbered('missing'), ...numbered('corrupt')])
    assert.deepEqual(await spare.consume('idle-0'), ['changed since its base'])
  })
})

test('packs and intake objects', { timeout: 600_000 }, async (context) => {
  const [lake, vault, file] = [temporaryDirectory(context), temporaryDirectory(context), `${temporaryDirectory(context)}/node.backup`]
  const config = stringify({
    archive: [directoryArchive('lake', lake), directoryArchive('vault', vault)],
    backup: { archive: 'vault', interval: '1d' },
    topic: [
      { filter: 'cold/#', archive: 'lake', keep_local: '1s' },
      { filter: 'logs/#', storage: 'external', archive: 'vault' },
    ],
  })
  // The end of an epoch, or the short `keep_local` of its archive, would have the external message packed.
  const options = { settings: ['engine.intake_epoch=1h'] }
  const [site, spare] = [await Site.start(context, config, options), await Site.plan(context, config)]
  await site.writePoint()
  for (const label of ['first', 'second']) {
    await site.publish('cold/a', numbered(label))
    await site.pack()
  }
  await eventually(async () => assert.deepEqual(await site.list('/topics?filter=cold/%23'), []))
  await site.publish('logs/a', ['unpacked'])
  const point = await site.writePoint()
  await site.ctl('backup', file)
  const pack =
    pathsIn(lake)
      .toSorted()
      .find((name) => name.endsWith('.pack')) ?? assert.fail('there is a pack')
  const intake = pathsIn(vault).find((name) => name.startsWith('intake/')) ?? assert.fail('there is an intake object')
  const fileOf = (name: string): string => `${name === pack ? lake : vault}/${name}`

  for (const name of [pack, intake])
    for (const [flaw, damage] of Object.entries(DAMAGES))
      await context.test(`the backup is failing while ${name === pack ? 'a pack' : 'an intake object'} is ${flaw}`, async () => {
        const intact = readFileSync(fileOf(name))
        damage(fileOf(name))
        await refused(spare.tryRestore(['restore', '--archive', 'vault', '--check']), new RegExp(`${name} is ${flaw}`))
        await assert.rejects(site.api.ask('POST', '/backups/points'), new RegExp(name))
        assert.equal((await statusOf(site)).state, 'failing')
        assert.ok((await damagedPointsOf(site)).includes(point))
        writeFileSync(fileOf(name), intact)
        await site.writePoint()
        assert.deepEqual([(await statusOf(site)).state, await damagedPointsOf(site)], ['ok', []])
      })

  await context.test('a take-over names what a half-copied archive lacks, and needs --allow-partial', async (step) => {
    await site.process.stop()
    for (const name of [pack, intake]) rmSync(fileOf(name))
    const both = new RegExp(`--allow-partial(?=.*${pack} is missing)(?=.*${intake} is missing)`, 's')
    await refused(spare.tryRestore(['restore', '--archive', 'vault', '--take-over']), both)
    await refused(spare.tryRestore(['restore', file, '--take-over']), both)
    await refused(spare.tryRestore(['ctl', 'archive', 'restore', '--take-over']), /--allow-partial.*offsets 0 to 4: packed, but no longer/s)
    assert.deepEqual(pathsIn(spare.directory), [])
    assert.match(await (await Site.plan(step, config)).restore('restore', file, '--trial'), new RegExp(`warning: .*${pack} is missing`))
    await spare.restore('restore', '--archive', 'vault', '--take-over', '--allow-partial')
    await spare.start()
    await eventually(async () => assert.deepEqual(await spare.stored('cold/a'), numbered('second')))
    await spare.process.stop()
  })

  await context.test('the alarm names a lost object, and ends when an operator has discarded its messages', async () => {
    await site.start(options)
    const alarm = async () => (await site.list<{ name: string; message: string }>('/alarms')).find(({ name }) => name === 'backup')?.message
    await assert.rejects(site.api.ask('POST', '/backups/points'), /cannot be restored/)
    const remedies = new Set<string>()
    await eventually(async () => {
      const [remedy] = /message-logs remove-damaged \d+ \d+ \d+/.exec((await alarm()) ?? '') ?? []
      if (remedy !== undefined && remedies.size < remedies.add(remedy).size) await site.ctl(...remedy.split(' '), '--yes')
      await site.api.ask('POST', '/backups/points')
    })
    assert.equal(remedies.size, 2)
    const cluster = pack.slice(0, pack.indexOf('/'))
    assert.match(await spare.restore('restore', '--archive', 'vault', '--cluster', cluster, '--check'), /the point is intact/)
    await eventually(async () => assert.equal(await alarm(), undefined))
    assert.ok((await damagedPointsOf(site)).includes(point))
  })
})
