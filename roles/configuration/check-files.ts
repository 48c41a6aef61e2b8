// SPDX-License-Identifier: Apache-2.0
// `robustmq --check`: validates the files that a configuration refers to. It only reads, so it is safe beside a running node.
import { LoopShare } from '#base/async/loop-share'
import { allListenersOf } from '#base/config/check/listener-check'
import { adminTlsOf, type KeyPairFiles, type TlsSettings } from '#base/config/listener'
import type { Config } from '#base/config/schema'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { FileReader } from '#base/port/file-reader'
import type { KeyPair, PemFile } from '#base/port/network'
import { checkQuiche, NodeClock, NodeSources, prepareIdentities } from '#runtime'
import { linkOptions } from '../cluster/cluster-grpc.ts'
import { acceptIdentity, IDENTITY_FILE } from '../cluster/identity.ts'

/** Returns one message per error. */
export async function checkFiles(files: FileReader, config: Config): Promise<readonly string[]> {
  const listeners = config.roles.includes('broker') ? allListenersOf(config) : []
  const certificates = [...listeners, { tls: adminTlsOf(config) }].flatMap(({ tls }) =>
    tls === undefined ? [] : [() => checkCertificates(files, tls)],
  )
  const keys = config.authentication.jwt.flatMap(({ publicKey }) => (publicKey === undefined ? [] : [() => checkIssuer(files, publicKey)]))
  const libraries = listeners.some(({ transport }) => transport === 'quic') ? [checkQuiche] : []
  const others = [checkLinks, checkData, checkDefinitions].map((check) => () => check(files, config))
  const problems: string[] = []
  for (const check of [...certificates, ...keys, ...libraries, ...others]) {
    try {
      await check()
    } catch (error) {
      if (!isPlatformError(error)) throw error
      problems.push(error.message)
    }
  }
  // Listeners share certificates.
  return [...new Set(problems)]
}

async function checkCertificates(files: FileReader, { pair, others, ca, crl }: TlsSettings): Promise<void> {
  const read = async (path: string): Promise<PemFile> => ({ path, bytes: await files.read(path) })
  const readPair = async ({ cert, key }: KeyPairFiles): Promise<KeyPair> => ({ cert: await read(cert), key: await read(key) })
  const [main, rest] = [await readPair(pair), await Promise.all(others.map(readPair))]
  const [issuers, revocations] = await Promise.all([ca, crl].map((path) => (path === undefined ? undefined : read(path))))
  prepareIdentities({ pair: main, others: rest, ca: issuers, crl: revocations })
}

/** A node with a join token gets the secret at its first start. */
async function checkLinks(files: FileReader, config: Config): Promise<void> {
  const { joinToken, secretFile } = config.cluster
  const isAwaited = joinToken !== '' && (await files.stamp(secretFile)) === undefined
  await linkOptions(files, isAwaited ? { ...config, cluster: { ...config.cluster, secretFile: '' } } : config)
}

async function checkDefinitions(files: FileReader, { amqp, roles }: Config): Promise<void> {
  if (amqp.definitionsFile === '' || !roles.includes('broker')) return
  const { readDefinitionsFile } = await import('#protocol')
  await readDefinitionsFile(files, amqp.definitionsFile, new LoopShare(new NodeClock()))
}

async function checkIssuer(files: FileReader, path: string): Promise<void> {
  if (new NodeSources().publicKey(await files.read(path)) !== undefined) return
  throw new PlatformError(ERROR_CODES.configInvalid, `${path} has no public key that can verify tokens`)
}

/** Existing data fixes the values of some keys. */
async function checkData(files: FileReader, config: Config): Promise<void> {
  const { dataPath } = config
  let bytes: Buffer
  try {
    bytes = await files.read(`${dataPath}/${IDENTITY_FILE}`)
  } catch (error) {
    if (isPlatformError(error, ERROR_CODES.notFound)) return
    throw error
  }
  acceptIdentity(bytes, config, dataPath)
}
