// SPDX-License-Identifier: Apache-2.0
// References to secrets, '${env:NAME}' and '${file:PATH}': the one syntax of the configuration, archives and connectors.
// Callers decide when references are resolved and which names are allowed.

import { must } from '../assert.ts'
import { PlatformError } from '../error.ts'
import { ERROR_CODES } from '../error-code.ts'
import { decodeText } from '../text/text-file.ts'

export interface SecretReference {
  readonly kind: 'env' | 'file'
  readonly name: string
  /** As written, with its braces. */
  readonly text: string
}

export type Environment = Readonly<Record<string, string | undefined>>

/** Values of references, by their `text`. */
export type SecretValues = ReadonlyMap<string, string>

/** The directory below `data_path` in which relative file references are looked up. */
export const SECRETS_DIRECTORY = 'secrets'

const REFERENCE = /\$\{(env|file):([^{}]*)\}/g

export const hasReference = (text: string): boolean => text.search(REFERENCE) !== -1

export const referencesIn = (text: string): readonly SecretReference[] =>
  Array.from(text.matchAll(REFERENCE), ([written, kind, name = '']) => ({
    kind: kind === 'env' ? 'env' : 'file',
    name: name.trim(),
    text: written,
  }))

export const withoutReferences = (text: string): string => text.replace(REFERENCE, '')

/** Narrow enough that a generated password with '$' or braces in it stays a password. */
const MISTYPED: readonly RegExp[] = [
  // ${ENV:X}, ${env.X}, ${env:X, $(env:X), {env:X}, {{ env.X }}, $env:X
  /[${(]\s{0,4}(?:env|file)\s{0,4}[:.=]/i,
  // ${evn:X}, ${vault:X}, ${X:-default}
  /\$\{\w{3,64}:[\w./ -]*\}/,
  // ${X} as the whole value, after "Bearer", or as a part of a URL
  /(?:^|[\s:/=])\$\{[\w./ -]*\}(?:$|[@:/&])/,
  // $BROKER_SECRET, $(BROKER_SECRET), $PASSWORD, env:BROKER_SECRET
  /^(?:\$\(?|env:)(?=.*(?:_|PASSWORD|SECRET|TOKEN))[A-Z][A-Z0-9_]*\)?$/,
]

/** Whether the text holds something that was meant as a reference but is none. Taken literally, it would be a guessable secret. */
export function hasMistypedReference(text: string): boolean {
  const rest = withoutReferences(text)
  return MISTYPED.some((pattern) => pattern.test(rest))
}

/** Completes 'expected …' for a mistyped reference. */
export const REFERENCE_EXPECTED =
  'a reference written exactly as ${env:NAME} or ${file:PATH}; if this text is the secret itself, put it in a variable or file and refer to that'

/** For passwords that are set through the API, which must not read the node's environment. */
export const REFERENCE_REFUSED = 'expected the password itself: ${env:…} and ${file:…} are resolved only in the configuration'

export const secretPath = (dataPath: string, name: string): string =>
  name.startsWith('/') ? name : `${dataPath}/${SECRETS_DIRECTORY}/${name}`

export const secretOfVariable = (environment: Environment, name: string): string | undefined =>
  Object.hasOwn(environment, name) ? environment[name] : undefined

/** The content without a byte order mark and trailing whitespace, which editors add. Throws configInvalid unless it is UTF-8. */
export function secretOfFile(name: string, content: Uint8Array): string {
  const decoded = decodeText(content)
  if (decoded.kind === 'refused') throw new PlatformError(ERROR_CODES.configInvalid, `${name}: ${decoded.problem}`)
  return decoded.text.trimEnd()
}

/** Reads every secret that the texts refer to. Rejects with configInvalid when a variable is not set, and like `readFile`. */
export async function readSecrets(
  texts: readonly string[],
  environment: Environment,
  readFile: (name: string) => Promise<Uint8Array>,
): Promise<SecretValues> {
  const values = new Map<string, string>()
  for (const { kind, name, text } of texts.flatMap(referencesIn)) {
    const value = values.get(text) ?? (kind === 'env' ? secretOfVariable(environment, name) : secretOfFile(name, await readFile(name)))
    if (value === undefined) throw new PlatformError(ERROR_CODES.configInvalid, `this node was started without the variable ${name}`)
    values.set(text, value)
  }
  return values
}

/** Replaces references by their values, which are not searched for further references. In the password of a URL, values are percent-encoded. */
export function fillSecrets(text: string, values: SecretValues): string {
  const outline = text.replace(REFERENCE, (reference) => 'x'.repeat(reference.length))
  const [login = '', beforePassword = ''] = /^([a-z][a-z0-9+]*:\/\/[^/?#:]*:)[^/?#]*@/i.exec(outline) ?? []
  return text.replace(REFERENCE, (reference, _kind, _name, offset: number) => {
    const value = must(values.get(reference), 'every reference has been read')
    return offset >= beforePassword.length && offset < login.length ? encodePassword(value) : value
  })
}

/** Escapes that are there already stay, so a variable may hold the password in either form. URL parsers ignore line ends. */
const encodePassword = (password: string): string =>
  encodeURIComponent(password.replace(/[\r\n]/g, '')).replace(/%25(?=[0-9a-f]{2})/gi, '%')
