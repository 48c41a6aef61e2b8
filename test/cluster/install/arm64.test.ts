// SPDX-License-Identifier: Apache-2.0
// The files of a release work on arm64 without a compiler, and share their data with x64. QEMU emulates a Raspberry Pi 4's processor.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync, realpathSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, suite, type TestContext, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { hash as hashByArgon2 } from '@node-rs/argon2'
import { hash as hashByBcrypt } from '@node-rs/bcrypt'
import { MEMORY_VARIABLES } from '#base/memory-variables'
import { VERSION } from '#base/version'
import { prebuildName } from '../../../src/runtime/rocksdb/rocksdb-binding.ts'
import { type ServerOptions, ServerProcess, temporaryDirectory } from '../server-process.ts'
import { type Broker, runOn, StoredMessages } from './stored-messages.ts'

const SCRIPT = fileURLToPath(new URL('../../../scripts/package-release.js', import.meta.url))
/** The running version of Node.js, for arm64. */
const ARM64_NODE = process.env['ARM64_NODE'] ?? ''
/** The C libraries are those of the cross compiler. */
const EMULATOR = ['/usr/bin/qemu-aarch64', '-cpu', 'cortex-a72', '-L', '/usr/aarch64-linux-gnu']
const LARGEST_PAGE_BYTES = 65_536

/** Moves one data directory from x64 to `program` and back, with a kill each time. Both password addons are used on the way. */
async function moveDataThrough(context: TestContext, program: Partial<ServerOptions>): Promise<void> {
  const config = `security.allow_anonymous = true
topic = [{ filter = "stored/rocksdb/#", storage = "rocksdb" }]
security.users = [
  { user_name = "ann", password_hash = "${await hashByBcrypt('right', 4)}" },
  { user_name = "bob", password_hash = "${await hashByArgon2('right', { memoryCost: 1024 })}" },
]
`
  const options = { directory: temporaryDirectory(context), config, context }
  const at = ({ port }: ServerProcess): Broker => ({ prefix: [], port })
  const storeAndKill = async (server: ServerProcess, messages: StoredMessages, label: string): Promise<void> => {
    for (const storage of ['rocksdb', 'segment']) await messages.publish(at(server), `${storage}/${label}`)
    await server.kill()
  }

  const x64 = await ServerProcess.start(options)
  const fromX64 = await StoredMessages.subscribe(at(x64))
  await storeAndKill(x64, fromX64, 'x64')

  const arm64 = await ServerProcess.start({ ...options, ...program, isSingleBinary: true })
  await fromX64.verify(at(arm64))
  for (const name of ['ann', 'bob']) await runOn([], ['pub', '-p', String(arm64.port), '-t', 'a', '-m', 'b', '-u', name, '-P', 'right'])
  // A clean start discards the session, so that the kill cannot cause redeliveries.
  await runOn([], ['pub', '-p', String(arm64.port), '-t', 'a', '-m', 'b', '-i', 'reader'])
  const fromArm64 = await StoredMessages.subscribe(at(arm64))
  await storeAndKill(arm64, fromArm64, 'arm64')

  const again = await ServerProcess.start(options)
  await fromArm64.verify(at(again))
  assert.equal(await again.stop(), 0)
}

function assertLoadsWithAnyPageSize(file: string): void {
  const segments = [...execFileSync('readelf', ['-lW', file], { encoding: 'utf8' }).matchAll(/LOAD +(\w+) (\w+)/g)]
  assert.ok(segments.length > 0)
  for (const [line, offset, address] of segments) assert.equal((Number(address) - Number(offset)) % LARGEST_PAGE_BYTES, 0, line)
}

suite('a release', { skip: ARM64_NODE === '' && 'run it with: npm run test:full -- arm64' }, () => {
  const directory = temporaryDirectory({ after })
  const run = (command: string, ...words: readonly string[]): string =>
    execFileSync(command, words, { cwd: directory, encoding: 'utf8', stdio: 'pipe' })

  before(() => run(process.execPath, SCRIPT, ARM64_NODE, directory))

  test('has a checksum for each file, and a single binary for x64', () => {
    const endings = ['-V.tgz', '-V-linux-x64.tar.gz', '_V_amd64.deb', '-V-linux-arm64.tar.gz', '_V_arm64.deb']
    assert.equal(run('sha256sum', '--check', 'SHA256SUMS'), endings.map((end) => `robustmq${end.replace('V', VERSION)}: OK\n`).join(''))
    run('tar', '-xf', `robustmq-${VERSION}-linux-x64.tar.gz`)
    assert.ok(run('./robustmq', '--version').includes(VERSION))
  })

  test('is refused with a Node.js for another architecture', () => {
    assert.throws(() => run(process.execPath, SCRIPT, process.execPath, directory), /is not Node\.js \S+ for Linux arm64/)
  })

  test('has a tarball whose install scripts need no compiler on arm64', async (context) => {
    // npm itself runs natively. Its scripts find only a shell and the emulated Node.js.
    const tools = join(directory, 'tools')
    mkdirSync(tools)
    symlinkSync('/bin/sh', join(tools, 'sh'))
    writeFileSync(join(tools, 'node'), `#!/bin/sh\nexec ${EMULATOR.join(' ')} ${ARM64_NODE} "$@"\n`, { mode: 0o755 })
    const npm = [process.execPath, realpathSync(run('which', 'npm').trim())]
    run('env', `PATH=${tools}`, ...npm, 'install', '--global', '--prefix=global', '--cpu=arm64', `./robustmq-${VERSION}.tgz`)

    const installed = join(directory, 'global/lib/node_modules/robustmq')
    const binary = join(installed, 'node_modules/rocksdb/build/Release/leveldown.node')
    run('cmp', binary, join(installed, prebuildName('linux', 'arm64')))
    assertLoadsWithAnyPageSize(binary)
    assert.match(readFileSync(join(installed, 'prebuilds/LICENSES'), 'utf8'), /The LevelDB Authors/)
    await moveDataThrough(context, { prefix: [...EMULATOR, ARM64_NODE], executable: join(directory, 'global/bin/robustmq') })
  })

  test('has a Debian package for arm64', async (context) => {
    const file = `robustmq_${VERSION}_arm64.deb`
    assert.match(run('dpkg-deb', '--field', file), /^Architecture: arm64$.*libc6 \(>= 2\.34\)/ms)
    run('dpkg-deb', '--extract', file, 'debian')
    const executable = join(directory, 'debian/usr/bin/robustmq')
    assertLoadsWithAnyPageSize(executable)
    // The service sets these variables. Without them the binary re-executes itself, which QEMU cannot follow.
    await moveDataThrough(context, { prefix: EMULATOR, executable, environment: MEMORY_VARIABLES })
  })
})
