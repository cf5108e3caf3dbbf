// Starts a real S3 server (SeaweedFS) with one user and one bucket.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import aws4 from 'aws4'
import { eventually } from '../../waiting.ts'
import { freePorts } from '../free-ports.ts'
import { startServer, type Scope } from './service.ts'

export interface S3Server {
  readonly origin: string
  /** The AWS_* variables of its user. */
  readonly env: Readonly<Record<string, string>>
  /** Sends a signed request. `path` is `BUCKET/KEY`, URL-encoded. */
  request(method: string, path: string, body?: string | Buffer): Promise<Response>
}

const credentials = { accessKeyId: 'test-access-key', secretAccessKey: 'test-secret-5d1c9e77b2a4' }

export async function startS3(scope: Scope, bucket = 'lab'): Promise<S3Server> {
  const directory = scope.tmp()
  const ports = await freePorts(8)
  const [port = 0] = ports
  const user = { accessKey: credentials.accessKeyId, secretKey: credentials.secretAccessKey }
  const actions = ['Admin', 'Read', 'Write', 'List']
  const identities = [{ name: 'test', credentials: [user], actions }]
  writeFileSync(join(directory, 'keys.json'), JSON.stringify({ identities }))
  const listeners = ['s3', 'master', 'volume', 'filer'].flatMap((name, at) => [
    `-${name}.port=${ports[2 * at]}`,
    `-${name}.port.grpc=${ports[2 * at + 1]}`,
  ])
  const options =
    '-ip=127.0.0.1 -ip.bind=127.0.0.1 -filer -s3 -s3.config=keys.json -s3.port.iceberg=0 ' +
    '-master.telemetry=false -master.volumeSizeLimitMB=256 -volume.max=64 -master.peers=none'
  const command = ['weed', 'server', `-dir=${directory}`, ...options.split(' '), ...listeners]
  await startServer(scope, command, { directory, port })
  const host = `127.0.0.1:${port}`
  const request: S3Server['request'] = (method, path, body) => {
    const unsigned = { host, path: `/${path}`, method, service: 's3', region: 'us-east-1' }
    const { headers = {} } = aws4.sign(
      { ...unsigned, ...(body !== undefined && { body }) },
      credentials,
    )
    return fetch(`http://${host}/${path}`, {
      method,
      headers: headers as Record<string, string>,
      ...(body !== undefined && { body }),
    })
  }
  // The port opens before the volume server has registered.
  await eventually(
    async () => {
      await request('PUT', bucket)
      return (await request('PUT', `${bucket}/.ready`, 'x')).ok
    },
    { what: 'SeaweedFS stores objects' },
  )
  await request('DELETE', `${bucket}/.ready`)
  const env = {
    AWS_ACCESS_KEY_ID: credentials.accessKeyId,
    AWS_SECRET_ACCESS_KEY: credentials.secretAccessKey,
    AWS_REGION: 'us-east-1',
    AWS_ENDPOINT_URL: `http://${host}`,
  }
  return { origin: `http://${host}`, env, request }
}
