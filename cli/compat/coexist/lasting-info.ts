// Spares the commands that programs poll their requests for the site's name and scheduler, which do
// not change while a daemon runs. The command server runs many such commands in one process.

import { statSync } from 'node:fs'
import { join } from 'node:path'
import type { DaemonInfo } from '../../../protocol/api/jobs.ts'
import type { Context } from '../../base/command.ts'

let last: { readonly daemon: string; readonly info: DaemonInfo } | undefined

/** The result may be that of an earlier command, so it does not show that the daemon responds. */
export async function lastingInfo(context: Context): Promise<DaemonInfo> {
  const client = context.client()
  const daemon = client.remote ? undefined : daemonAt(context.directory)
  if (last && last.daemon === daemon) return last.info
  const info = await client.call('GET /v1/info')
  last = daemon === undefined ? undefined : { daemon, info }
  return info
}

export function forgetInfo(): void {
  last = undefined
}

/** Each start of a daemon creates a new socket. */
function daemonAt(directory: string): string | undefined {
  try {
    const { dev, ino, ctimeNs } = statSync(join(directory, 'node.sock'), { bigint: true })
    return `${directory} ${dev} ${ino} ${ctimeNs}`
  } catch {
    // The request reports the error.
    return undefined
  }
}

/** Returns a context whose client answers `GET /v1/info` by itself. */
export function withInfo(context: Context, info: DaemonInfo): Context {
  const client = context.client()
  const call: typeof client.call = (route, ...args) =>
    route === 'GET /v1/info' ? Promise.resolve(info as never) : client.call(route, ...args)
  return { ...context, client: () => ({ ...client, call }) }
}
