// SPDX-License-Identifier: Apache-2.0
// Certificates made for one test, by the openssl command.
import { execFileSync, spawnSync } from 'node:child_process'
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

/** A reason to skip, or false. */
export const withoutOpenssl: string | false = spawnSync('openssl', ['version']).status === 0 ? false : 'there is no openssl command here'

export interface IssueOptions {
  /** Subject alternative names in openssl syntax: 'DNS:a.example,IP:127.0.0.1'. */
  readonly names?: string
  /** In openssl syntax: '/O=Example/CN=meter-7'. */
  readonly subject?: string
  /** Validity in days from now. Negative for an expired certificate. */
  readonly days?: number
}

/** The paths of a certificate and its key. */
export interface IssuedPair {
  readonly cert: string
  readonly key: string
}

const EC_KEY = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes', '-utf8']

export class Authority {
  /** The CA's own certificate. */
  readonly cert: string
  readonly #key: string
  readonly #directory: string
  readonly #name: string

  /** With `parent`, an intermediate CA. */
  constructor(directory: string, name = 'authority', parent?: Authority) {
    this.#directory = directory
    this.#name = name
    this.cert = this.#file('root', 'crt')
    this.#key = this.#file('root', 'key')
    const issuer = parent === undefined ? [] : ['-CA', parent.cert, '-CAkey', parent.#key]
    openssl('req', '-x509', ...EC_KEY, ...issuer, '-keyout', this.#key, '-out', this.cert, '-days', '2', '-subj', `/CN=${name}`)
  }

  issue(name: string, { names = 'DNS:localhost,IP:127.0.0.1', subject = `/CN=${name}`, days = 2 }: IssueOptions = {}): IssuedPair {
    const [cert, key, request, extensions] = ['crt', 'key', 'csr', 'ext'].map((ending) => this.#file(name, ending)) as [
      string,
      string,
      string,
      string,
    ]
    writeFileSync(extensions, `subjectAltName=${names}\n`)
    openssl('req', ...EC_KEY, '-keyout', key, '-out', request, '-subj', subject)
    const issuer = ['-CA', this.cert, '-CAkey', this.#key, '-CAcreateserial']
    openssl('x509', '-req', '-in', request, ...issuer, '-days', String(days), '-extfile', extensions, '-out', cert)
    return { cert, key }
  }

  /** A revocation list in PEM. `options` are those of `openssl ca -gencrl`. */
  revocationList(revoked: readonly IssuedPair[], ...options: readonly string[]): string {
    const [database, config, list] = [this.#file('root', 'index'), this.#file('root', 'cnf'), this.#file('root', 'crl')]
    writeFileSync(database, '')
    writeFileSync(config, `[ca]\ndefault_ca = own\n[own]\ndatabase = ${database}\ndefault_md = sha256\ndefault_crl_days = 2\n`)
    const ca = ['ca', '-config', config, '-cert', this.cert, '-keyfile', this.#key]
    for (const { cert } of revoked) openssl(...ca, '-revoke', cert, '-crl_reason', 'keyCompromise')
    openssl(...ca, '-gencrl', '-out', list, ...options)
    return readFileSync(list, 'utf8')
  }

  #file(name: string, ending: string): string {
    return join(this.#directory, `${this.#name}-${name}.${ending}`)
  }
}

/** Overwrites the files of one certificate and key with those of another. */
export function replacePair(place: IssuedPair, by: IssuedPair): void {
  copyFileSync(by.cert, place.cert)
  copyFileSync(by.key, place.key)
}

export const readPair = ({ cert, key }: IssuedPair): { readonly cert: Buffer; readonly key: Buffer } => ({
  cert: readFileSync(cert),
  key: readFileSync(key),
})

function openssl(...words: readonly string[]): void {
  execFileSync('openssl', words, { stdio: 'pipe' })
}
