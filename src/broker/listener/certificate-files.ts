// SPDX-License-Identifier: Apache-2.0
// Loads the certificates of one listener, and reloads them when their files change.
import type { KeyPairFiles, TlsSettings } from '#base/config/listener'
import { isPlatformError, messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { FileReader } from '#base/port/file-reader'
import type { Logger } from '#base/port/logger'
import type { KeyPair, Listener, PemFile, TlsMaterial } from '#base/port/network'

export class CertificateFiles {
  readonly #files: FileReader
  readonly #logger: Logger
  readonly #settings: TlsSettings
  /** The change stamps of all files, taken before the last read. */
  #stamps = ''

  /** `logger` names the listener. */
  constructor(files: FileReader, logger: Logger, settings: TlsSettings) {
    this.#files = files
    this.#logger = logger
    this.#settings = settings
  }

  /** Rejects with configInvalid when a file cannot be read. The listener validates the contents. */
  async read(): Promise<TlsMaterial> {
    // Stamp first, so that the next check detects a change made during the read.
    this.#stamps = await this.#stamp()
    try {
      return await this.#readAll()
    } catch (error) {
      if (!isPlatformError(error)) throw error
      throw new PlatformError(ERROR_CODES.configInvalid, error.message, { detail: error.detail, cause: error })
    }
  }

  /**
   * Reloads the certificates if the files have changed or `force` is set. Invalid files are logged once per change, and the listener
   * keeps its current certificates. This also covers the interval between replacing a certificate and replacing its key.
   */
  async refresh(listener: Pick<Listener, 'setTls'>, force: boolean): Promise<void> {
    if (!force && (await this.#stamp()) === this.#stamps) return
    try {
      listener.setTls(await this.read())
      this.#logger.log('info', 'certificates reloaded', { cert: this.#settings.pair.cert })
    } catch (error) {
      if (!isPlatformError(error, ERROR_CODES.configInvalid)) throw error
      this.#logger.log('error', 'certificate reload failed: keeping the previous certificates', { error: messageOf(error) })
    }
  }

  async #readAll(): Promise<TlsMaterial> {
    const { pair, others, ca, crl } = this.#settings
    const [main, rest, issuers, revocations] = await Promise.all([
      this.#readPair(pair),
      Promise.all(others.map((other) => this.#readPair(other))),
      ca === undefined ? undefined : this.#readFile(ca),
      crl === undefined ? undefined : this.#readFile(crl),
    ])
    return { pair: main, others: rest, ca: issuers, crl: revocations }
  }

  async #readPair({ cert, key }: KeyPairFiles): Promise<KeyPair> {
    const [certFile, keyFile] = await Promise.all([this.#readFile(cert), this.#readFile(key)])
    return { cert: certFile, key: keyFile }
  }

  async #readFile(path: string): Promise<PemFile> {
    return { path, bytes: await this.#files.read(path) }
  }

  async #stamp(): Promise<string> {
    const { pair, others, ca, crl } = this.#settings
    const paths = [pair, ...others].flatMap(({ cert, key }) => [cert, key])
    const stamps = await Promise.all([...paths, ca, crl].map((path) => path && this.#files.stamp(path)))
    return stamps.join(' ')
  }
}
