// SPDX-License-Identifier: Apache-2.0
// Authentication backends from Debian's packages. Each runs as a child process with its own directory and port.
import { type ChildProcess, execFileSync, type SpawnOptions, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { chownSync, existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { until } from '../eventually.ts'
import { isListenedOn } from '../free-ports.ts'
import { freePort, type TestScope, temporaryDirectory } from '../server-process.ts'

export interface UserServer {
  readonly port: number
  readonly directory: string
  readonly process: ChildProcess
  /** Restarts the server on the same data, once this process has exited. */
  readonly restart: () => Promise<UserServer>
}

/** Discards all output except errors. */
const QUIET = ['ignore', 'ignore', 'inherit'] as const
export const PASSWORD = 'of the database'

/** Skips the test and returns undefined if the package is not installed. */
export function find(context: TestContext, debianPackage: string, ...places: readonly string[]): string | undefined {
  const found = places.find(existsSync)
  if (found === undefined) context.skip(`it needs the Debian package ${debianPackage}`)
  return found
}

/** PostgreSQL and MariaDB do not run as root. */
export function owned(context: TestContext, user: string): { readonly directory: string; readonly owner: { uid?: number; gid?: number } } {
  const directory = temporaryDirectory(context)
  if (process.getuid?.() !== 0) return { directory, owner: {} }
  const [uid = 0, gid = 0] = ['-u', '-g'].map((option) => Number(execFileSync('id', [option, user])))
  chownSync(directory, uid, gid)
  return { directory, owner: { uid, gid } }
}

export async function launch(
  context: TestScope,
  directory: string,
  port: number,
  command: readonly string[],
  owner: Omit<SpawnOptions, 'stdio'> = {},
): Promise<UserServer> {
  const [program = '', ...words] = command
  const child = spawn(program, words, { cwd: directory, stdio: ['ignore', 'ignore', 'pipe'], ...owner })
  let said = ''
  child.stderr?.on('data', (chunk: Buffer) => {
    said += chunk.toString()
  })
  const gone = once(child, 'exit')
  context.after(async () => {
    child.kill('SIGKILL')
    await gone
    // A child of the server can outlive it, and would keep the pipe and so this process alive.
    child.stderr?.destroy()
  })
  const over = gone.then(() => Promise.reject(new Error(`${program} ended: ${said}`)))
  over.catch(() => undefined)
  await until(() => Promise.race([isListenedOn(port), over]))
  return { port, directory, process: child, restart: () => gone.then(() => launch(context, directory, port, command, owner)) }
}

/** `further` has extra command-line arguments. */
export async function startPostgresql(context: TestContext, further: readonly string[] = []): Promise<UserServer | undefined> {
  const versions = [18, 17, 16, 15, 14, 13].map((version) => `/usr/lib/postgresql/${version}/bin`)
  const programs = find(context, 'postgresql', ...versions)
  if (programs === undefined) return undefined
  const { directory, owner } = owned(context, 'postgres')
  writeFileSync(join(directory, 'password'), PASSWORD, { mode: 0o644 })
  const initialize = [
    '-D',
    join(directory, 'data'),
    '-U',
    'robustmq',
    '-A',
    'scram-sha-256',
    '--pwfile',
    join(directory, 'password'),
    '--no-sync',
    '-E',
    'UTF8',
    '--locale',
    'C',
  ]
  assertDone(spawnSync(join(programs, 'initdb'), initialize, { cwd: directory, stdio: [...QUIET], ...owner }).status, 'initdb')
  const port = await freePort()
  const options = ['-D', join(directory, 'data'), '-p', String(port), '-h', '127.0.0.1', '-k', directory, '-F', ...further]
  const server = await launch(context, directory, port, [join(programs, 'postgres'), ...options], owner)
  // The server accepts connections before it accepts logins.
  const isReady = (): boolean => spawnSync(join(programs, 'pg_isready'), ['-q', '-h', '127.0.0.1', '-p', String(port)]).status === 0
  await until(isReady)
  return server
}

/** `options` are extra command-line arguments. */
export async function startMariadb(context: TestContext, options: readonly string[] = []): Promise<UserServer | undefined> {
  const program = find(context, 'mariadb-server', '/usr/sbin/mariadbd')
  if (program === undefined) return undefined
  const { directory, owner } = owned(context, 'mysql')
  const data = join(directory, 'data')
  const first = join(directory, 'first.sql')
  const statements = [
    'CREATE DATABASE IF NOT EXISTS users',
    `CREATE USER IF NOT EXISTS robustmq@'127.0.0.1' IDENTIFIED BY '${PASSWORD}'`,
    "GRANT ALL ON users.* TO robustmq@'127.0.0.1'",
  ]
  // The init file needs one statement per line.
  writeFileSync(first, statements.map((statement) => `${statement};\n`).join(''))
  const initialize = ['--no-defaults', `--datadir=${data}`, '--auth-root-authentication-method=normal', '--skip-test-db']
  assertDone(spawnSync('mariadb-install-db', initialize, { cwd: directory, stdio: [...QUIET], ...owner }).status, 'mariadb-install-db')
  const port = await freePort()
  const all = [
    `--datadir=${data}`,
    `--socket=${join(directory, 'socket')}`,
    `--port=${port}`,
    '--bind-address=127.0.0.1',
    `--init-file=${first}`,
    '--skip-name-resolve',
    ...options,
  ]
  return launch(context, directory, port, [program, '--no-defaults', ...all], owner)
}

/** `further` has extra command-line arguments. */
export async function startRedis(context: TestContext, further: readonly string[] = []): Promise<UserServer | undefined> {
  const program = find(context, 'redis-server', '/usr/bin/redis-server')
  if (program === undefined) return undefined
  const [directory, port] = [temporaryDirectory(context), await freePort()]
  const options = ['--port', String(port), '--bind', '127.0.0.1', '--save', '', '--requirepass', PASSWORD]
  return launch(context, directory, port, [program, ...options, ...further])
}

/** `entries` in LDIF, below dc=example. Its administrator is cn=admin,dc=example. */
export async function startLdap(context: TestContext, entries: string): Promise<UserServer | undefined> {
  const program = find(context, 'slapd', '/usr/sbin/slapd')
  if (program === undefined) return undefined
  const [directory, port] = [temporaryDirectory(context), await freePort()]
  mkdirSync(join(directory, 'data'))
  const configuration = join(directory, 'slapd.conf')
  const schemas = ['core', 'cosine', 'inetorgperson'].map((name) => `include /etc/ldap/schema/${name}.schema\n`).join('')
  writeFileSync(
    configuration,
    `${schemas}modulepath /usr/lib/ldap
moduleload back_mdb
database mdb
suffix "dc=example"
rootdn "cn=admin,dc=example"
rootpw "${PASSWORD}"
directory ${join(directory, 'data')}
access to attrs=userPassword by anonymous auth
access to * by dn.exact="cn=finder,dc=example" read
`,
  )
  writeFileSync(join(directory, 'entries.ldif'), entries)
  const add = ['-f', configuration, '-l', join(directory, 'entries.ldif')]
  assertDone(spawnSync('/usr/sbin/slapadd', add, { cwd: directory, stdio: [...QUIET] }).status, 'slapadd')
  return launch(context, directory, port, [program, '-f', configuration, '-h', `ldap://127.0.0.1:${port}/`, '-d', '0'])
}

function assertDone(status: number | null, program: string): void {
  if (status !== 0) throw new Error(`${program} ended with ${status}`)
}
