// SPDX-License-Identifier: Apache-2.0
// `robustmq import emqx`: translates EMQX's users into [[security.users]] tables, or its acl.conf into ACL rules.
import { DIGEST_BY_LENGTH, formatSalted, parseForeignPassword } from '#base/foreign-password'
import { DIGEST_BYTES, SALT_BYTES } from '#base/password'
import { usageError } from '../../message/message-options.ts'
import { type Option, option, type ParsedArgs } from '../../options.ts'
import { formatTables, type Table } from '../../text/toml.ts'
import type { ImportShell } from '../import-shell.ts'
import type { Translation } from '../report.ts'
import { plural, type Report, readText } from '../report.ts'
import { userNameProblem } from '../user-name.ts'
import { isAclFile, translateAcl } from './acl-file.ts'
import { readUserRows, type UserRow } from './user-rows.ts'

export const EMQX_OPTIONS: readonly Option[] = [
  option('saltPosition', '--salt-position POSITION', 'prefix, suffix or disable; required for salted MD5 and SHA hashes', [
    'prefix',
    'suffix',
    'disable',
  ]),
  option('hash', '--hash NAME', 'Required for plain, pbkdf2-sha256 and pbkdf2-sha512; md5, sha, sha256, sha512 and bcrypt are detected', [
    'plain',
    'md5',
    'sha',
    'sha256',
    'sha512',
    'bcrypt',
    'pbkdf2-sha256',
    'pbkdf2-sha512',
  ]),
  option('iterations', '--iterations COUNT', 'Required for PBKDF2', { from: 1, to: 10_000_000 }),
  option('encoding', '--encoding NAME', 'For a file that is not UTF-8, such as utf-16le, windows-1252 or gbk'),
  option('noMatch', '--no-match RESULT', 'For acl.conf: what EMQX does when no rule matches, allow or deny (default deny)', [
    'allow',
    'deny',
  ]),
  option('version', '--emqx-version VERSION', 'For acl.conf: 4 or 5, if the file does not show whose placeholders it has', ['4', '5']),
]

/** Spreadsheets write booleans in their user's language. */
const TRUE = /^(true|1|yes|y|wahr|vrai|verdadero|verdadeiro|vero|waar|prawda|истина)$/iu
const FALSE = /^(|false|0|no|n|falsch|faux|falso|onwaar|fałsz|ложь)$/iu
const VERSION_4_SALT_BYTES = 4
/** EMQX's subscribers cannot read history. A rule, unlike a [security] table, can be appended to any configuration. */
const NO_REPLAY: Table = { permission: 'deny', action: 'subscribe', topics: ['$replay/#'] }

type HashResult = string | { readonly problem: string }
type HashPorts = Pick<ImportShell, 'hashing' | 'random'>

export function importEmqx(path: string, args: ParsedArgs, shell: ImportShell, report: Report): Translation | undefined {
  if (args.has('iterations') !== (args.text('hash') ?? '').startsWith('pbkdf2'))
    throw usageError('--iterations and --hash pbkdf2-sha256 or pbkdf2-sha512 must be given together')
  const text = readText(shell.files, path, report, args.text('encoding'))
  if (text === undefined) return undefined
  if (!isAclFile(path, text)) return importUsers(path, text, args, shell, report)
  const rules = translateAcl(path, text, { version: args.text('version') as '4' | '5' | undefined, noMatch: args.text('noMatch') }, report)
  return { toml: formatTables('security.acl', [NO_REPLAY, ...rules]), summary: plural(rules.length, 'ACL rule') }
}

function importUsers(path: string, text: string, args: ParsedArgs, shell: ImportShell, report: Report): Translation | undefined {
  const rows = readUserRows(path, text, report)
  const locations = new Map<string, string>()
  const users: Table[] = []
  for (const [index, row] of rows.entries()) {
    report.progress(index + 1, `of ${rows.length} users read`)
    const { at, user_id: id = '', is_superuser: superuser = '' } = row
    // Logins are normalized too, so a device may keep sending decomposed accents.
    const name = id.normalize('NFC')
    const nameProblem = locations.has(name) ? `'${name}' is already defined at ${locations.get(name)}` : userNameProblem(name)
    const hash = hashOf(row, args, shell)
    if (nameProblem !== undefined) report.error(at, `user_id: ${nameProblem}`)
    else if (typeof hash !== 'string') report.error(at, `'${name}': ${hash.problem}`)
    else if (!TRUE.test(superuser) && !FALSE.test(superuser)) report.error(at, `'${name}': is_superuser must be true or false`)
    else users.push({ user_name: name, password_hash: hash, superuser: TRUE.test(superuser) || undefined })
    if (nameProblem === undefined) locations.set(name, at)
  }
  if (report.errors > 0) return undefined
  if (users.length === 0) return report.error(path, 'the file has no users')
  report.warn(path, 'these users get what [[security.acl]] and security.acl_default allow: import acl.conf too, or write the rules')
  return { toml: formatTables('security.acl', [NO_REPLAY]) + formatTables('security.users', users), summary: plural(users.length, 'user') }
}

function hashOf(
  { password = '', password_hash: hash = '', salt = '', isVersion4 }: UserRow,
  args: ParsedArgs,
  ports: HashPorts,
): HashResult {
  if ((password === '') === (hash === '')) return { problem: 'expected either password_hash or password' }
  if (isVersion4) {
    const bytes = Buffer.from(password, 'base64')
    const saltBytes = DIGEST_BY_LENGTH.has(bytes.length / 2) ? 0 : VERSION_4_SALT_BYTES
    return convertDigest(bytes.toString('latin1', saltBytes), bytes.subarray(0, saltBytes), args.text('hash'), 'prefix')
  }
  const algorithm = args.text('hash')
  if (salt !== '' && (password !== '' || algorithm === 'plain'))
    return { problem: 'a plain-text password has no salt; hashes belong in password_hash' }
  if (password !== '' || algorithm === 'plain') return hashPlain(password || hash, ports)
  if (algorithm === 'bcrypt' || hash.startsWith('$2'))
    return parseForeignPassword(hash)?.kind === 'bcrypt' ? hash : { problem: 'password_hash is not a valid bcrypt hash' }
  if (!args.has('iterations')) return convertDigest(hash, Buffer.from(salt), algorithm, args.text('saltPosition'))
  const digest = algorithm === 'pbkdf2-sha256' ? 'sha256' : 'sha512'
  // PBKDF2's first block does not depend on dk_length.
  const key = fromHex(hash).subarray(0, DIGEST_BYTES[digest])
  const converted = ['PBKDF2', digest, args.number('iterations'), Buffer.from(salt).toString('base64'), key.toString('base64')].join('$')
  return parseForeignPassword(converted) === undefined
    ? { problem: 'PBKDF2 needs a salt, and a hash of at least 32 hexadecimal digits' }
    : converted
}

function convertDigest(hash: string, salt: Buffer, algorithm: string | undefined, position: string | undefined): HashResult {
  const key = fromHex(hash)
  const digest = DIGEST_BY_LENGTH.get(key.length)
  if (digest === undefined || (algorithm !== undefined && algorithm !== (digest === 'sha1' ? 'sha' : digest)))
    return { problem: `the hash, of ${hash.length} characters, is not a hexadecimal ${algorithm ?? 'MD5 or SHA'} digest; see --hash` }
  // A wrong guess would show only when devices fail to log in.
  if (salt.length > 0 && position === undefined)
    throw usageError(
      "the file does not say how its hashes are salted: pass --salt-position prefix or suffix, as in password_hash_algorithm of EMQX's authenticator",
    )
  return formatSalted({
    digest,
    saltPosition: position === 'suffix' ? 'suffix' : 'prefix',
    salt: position === 'disable' ? Buffer.alloc(0) : salt,
    key,
  })
}

/** Uses a salted digest, as EMQX does by default: scrypt would take more than an hour for 100,000 users. */
function hashPlain(password: string, { hashing, random }: HashPorts): string {
  const salt = random.bytes(SALT_BYTES)
  return formatSalted({
    digest: 'sha256',
    saltPosition: 'prefix',
    salt,
    key: hashing.hash('sha256', Buffer.concat([salt, Buffer.from(password)])),
  })
}

/** Empty for invalid input. */
const fromHex = (text: string): Buffer => Buffer.from(/^([0-9a-f]{2}){1,1024}$/i.test(text) ? text : '', 'hex')
