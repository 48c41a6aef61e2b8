// SPDX-License-Identifier: Apache-2.0
// Finds and loads the QUIC library, a Node-API binding of Cloudflare's quiche, and declares the calls that we use (D-1560).
// The library does no I/O. A call returns null when there is nothing to do, and throws quiche's other errors.
import { createRequire } from 'node:module'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Endpoint } from '#base/proxy/proxy-header'
import { addonDirectory } from '../program/program-files.ts'

const PACKAGE = '@matrixai/quic-linux-x64'
/** Exact, because the native calls are not a documented interface. */
const VERSION = '2.0.9'

export interface Quiche {
  readonly Config: {
    withBoringSslCtx(verifyPeer: boolean, allowInvalid: false, ca: Buffer | undefined, keys: [Buffer], certs: [Buffer]): QuicheConfig
  }
  readonly Connection: {
    accept(id: Buffer, originalId: Buffer | undefined, local: Endpoint, remote: Endpoint, config: QuicheConfig): QuicheConnection
  }
  readonly Header: { fromSlice(datagram: Buffer, idBytes: number): QuicheHeader }
  readonly Type: { readonly Initial: number }
  versionIsSupported(version: number): boolean
  negotiateVersion(scid: Uint8Array, dcid: Uint8Array, out: Buffer): number
  retry(scid: Uint8Array, dcid: Uint8Array, newId: Buffer, token: Buffer, version: number, out: Buffer): number
}

export interface QuicheHeader {
  readonly ty: number
  readonly version: number
  readonly dcid: Uint8Array
  readonly scid: Uint8Array
  readonly token?: Uint8Array | null
}

export interface QuicheConfig {
  setApplicationProtos(protocols: readonly string[]): void
  setInitialMaxData(bytes: number): void
  setInitialMaxStreamDataBidiRemote(bytes: number): void
  setInitialMaxStreamsBidi(count: number): void
  setMaxStreamWindow(bytes: number): void
  setMaxConnectionWindow(bytes: number): void
  setActiveConnectionIdLimit(count: number): void
  setStatelessResetToken(token: bigint): void
  enablePacing(isOn: boolean): void
}

export interface QuicheConnection {
  recv(datagram: Buffer, path: { readonly from: Endpoint; readonly to: Endpoint }): number
  send(out: Buffer): [length: number, path: { readonly to: Endpoint }] | null
  streamRecv(stream: number, out: Buffer): [length: number, fin: boolean] | null
  streamSend(stream: number, bytes: Buffer, fin: boolean): number | null
  streamReadable(stream: number): boolean
  isReadable(): boolean
  readable(): Iterable<number>
  timeout(): number | null
  onTimeout(): void
  activeSourceCids(): number
  sourceCidsLeft(): number
  newSourceCid(id: Buffer, resetToken: bigint, retireIfNeeded: boolean): number
  retiredScidNext(): Uint8Array | null
  pathEventNext(): { readonly type: string } | null
  peerCertChain(): Uint8Array[] | null
  isEstablished(): boolean
  isDraining(): boolean
  isClosed(): boolean
  localError(): { readonly errorCode: number } | null
  close(isApplication: boolean, code: number, reason: Buffer): void
}

/** Also finds a package in the `node_modules` of the program or of an embedding application, and in NODE_PATH. */
const requirePackage = (name: string): unknown => createRequire(`${addonDirectory()}/`)(name)

/** Throws configInvalid, with the install command, unless the library is present. Loads no native code. */
export function checkQuiche(): void {
  const fail = (need: string): PlatformError => new PlatformError(ERROR_CODES.configInvalid, `mqtt.quic_port needs ${need}`)
  const { platform, arch } = process
  if (platform !== 'linux' || arch !== 'x64') throw fail(`Linux on x64, and this is ${platform} on ${arch}`)
  const found = installedVersion()
  if (found === VERSION) return
  const problem = found === undefined ? 'a library that is not installed' : `version ${VERSION} of its library, not ${found}`
  const prefix = `'${addonDirectory().replaceAll("'", "'\\''")}'`
  throw fail(`${problem}; run: npm install --prefix ${prefix} ${PACKAGE}@${VERSION}`)
}

/** Only for the QUIC process. */
export const loadQuiche = (): Quiche => requirePackage(PACKAGE) as Quiche

function installedVersion(): string | undefined {
  try {
    return (requirePackage(`${PACKAGE}/package.json`) as { readonly version: string }).version
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'MODULE_NOT_FOUND') return undefined
    throw error
  }
}
