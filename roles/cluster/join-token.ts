// SPDX-License-Identifier: Apache-2.0
// The first start of a node that has a join token: it gets the secret of the cluster from a member, and keeps it in the file that cluster.secret_file names.
import { readJoinToken } from '#base/config/join-token'
import type { Config } from '#base/config/schema'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { createSecretFile } from '#runtime'
import { JoinRequest } from '#server'
import { type AskingPorts, untilAnswered } from './asking-members.ts'
import { readTls } from './cluster-grpc.ts'

const WAITING = { told: 'waiting for the secret of the cluster', logged: 'waiting for a member to give the secret of the cluster' }

/** Does nothing without a token, and when the node has the secret. Rejects with configInvalid when the token is worth nothing. */
export async function takeSecret(ports: AskingPorts, config: Config): Promise<void> {
  const { joinToken, secretFile } = config.cluster
  const token = readJoinToken(joinToken)
  if (token === undefined || (await ports.files.stamp(secretFile)) !== undefined) return
  const request = new JoinRequest(ports.clock, token, await readTls(ports.files, config))
  try {
    const secret = await untilAnswered(ports, config, WAITING, () => request.ask())
    await createSecretFile(secretFile, secret)
    ports.logger.log('info', 'a member of the cluster has given its secret', { file: secretFile })
  } catch (error) {
    if (!isPlatformError(error, ERROR_CODES.refusedByPeer)) throw error
    throw new PlatformError(ERROR_CODES.configInvalid, `cluster.join_token: ${error.message}`, { cause: error })
  }
}
