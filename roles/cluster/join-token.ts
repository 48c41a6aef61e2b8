// SPDX-License-Identifier: Apache-2.0
// Exchanges a join token for the cluster secret at a node's first start, and saves the secret in `cluster.secret_file`.
import { readJoinToken } from '#base/config/join-token'
import type { Config } from '#base/config/schema'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { createSecretFile } from '#runtime'
import { loadGrpc } from '#server'
import { readTls } from './cluster-grpc.ts'
import { retryUntilAnswered, type StartupPorts } from './member-query.ts'

const WAITING = { status: 'waiting for the cluster secret', logged: 'waiting for a member to send the cluster secret' }

/** Does nothing without a token or if the file exists. Rejects with configInvalid if the cluster refuses the token. */
export async function redeemJoinToken(ports: StartupPorts, config: Config): Promise<void> {
  const { joinToken, secretFile } = config.cluster
  const token = readJoinToken(joinToken)
  if (token === undefined || (await ports.files.stamp(secretFile)) !== undefined) return
  const { JoinRequest } = await loadGrpc()
  const request = new JoinRequest(ports.clock, token, await readTls(ports.files, config))
  try {
    const secret = await retryUntilAnswered(ports, config, WAITING, () => request.send())
    await createSecretFile(secretFile, secret)
    ports.logger.log('info', 'received the cluster secret', { file: secretFile })
  } catch (error) {
    if (!isPlatformError(error, ERROR_CODES.refusedByPeer)) throw error
    throw new PlatformError(ERROR_CODES.configInvalid, `cluster.join_token: ${error.message}`, { cause: error })
  }
}
