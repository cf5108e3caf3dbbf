// Runs a cell in a real Jupyter through `gridnode job forward`, as a remote user behind nginx would.

import { once } from 'node:events'
import { join } from 'node:path'
import { WebSocket } from 'ws'
import { decodeToken, encodeToken } from '../../../protocol/rules/jobs/users/token.ts'
import { openWebServer } from '../../browser/rig/web-server.ts'
import { assert, eventually, type Context } from '../../harness.ts'
import { programPath, runProgram } from '../../real/data/service.ts'
import { freePort } from '../../real/free-ports.ts'
import { gridnodeAs, run } from '../command.ts'
import { program, type Site } from '../site.ts'
import { startForward } from './forwarding.ts'

/** The settings of a home whose console nginx serves on this port. */
export function settingsBehindNginx(port: number): Record<string, string> {
  return { 'api.remote': 'true', 'console.url': `"https://127.0.0.1:${port}/grid/"` }
}

export interface Notebook {
  /** Returns the text that the code prints. */
  runCell(code: string): Promise<string>
  /** Cancels the job, and waits for `forward` to exit. */
  close(): Promise<void>
}

interface KernelMessage {
  readonly msg_type: string
  readonly content: { readonly text?: string }
}

export async function openNotebook(
  ctx: Context,
  at: { readonly home: Site; readonly webPort: number; readonly host: string; folder: string },
): Promise<Notebook> {
  const { home, webPort, host, folder } = at
  const jupyter = programPath(ctx, 'jupyter-notebook')
  const [certificate, key] = [join(ctx.tmp(), 'certificate'), join(ctx.tmp(), 'key')]
  const request =
    'req -x509 -newkey ed25519 -nodes -subj /CN=test -addext subjectAltName=IP:127.0.0.1'
  runProgram(ctx, 'openssl', [...request.split(' '), '-keyout', key, '-out', certificate])
  const sockets = { '/grid/': join(home.directory, 'console.sock') }
  const origin = await openWebServer(ctx, sockets, { port: webPort, certificate, key })

  const port = await freePort()
  // Without Jupyter's own pings, a quiet notebook sends nothing at all.
  const notebook = [
    ...`${jupyter} --allow-root --no-browser --ip=127.0.0.1 --port=${port}`.split(' '),
    '--NotebookApp.token=secret',
    '--NotebookApp.tornado_settings={"ws_ping_interval":0}',
  ]
  const limits = `-q --sites ${host} --budget 9000 --walltime 30m --memory 1GiB`.split(' ')
  const user = { user: 'ada', folder }
  const submitted = await gridnodeAs(home, ['submit', ...limits, '--', ...notebook], user)
  const added = await gridnodeAs(home, ['token', 'add', 'laptop', '--may', 'all'], user)
  assert.equal([submitted.code, added.code], [0, 0], submitted.err + added.err)
  const job = submitted.out.trim()
  // The token's key differs from the job's, and its only address is the web server.
  const token = {
    ...assert.accepted(decodeToken(added.out.trim())),
    addresses: [`${origin}/grid/`],
  }
  const env = {
    GRIDNODE_TOKEN: encodeToken(token),
    NODE_EXTRA_CA_CERTS: certificate,
    HOME: ctx.tmp(),
  }
  const forwarding = startForward(ctx, program, [job, `${port}`], env)

  const kernels = `127.0.0.1:${await forwarding.port()}/api/kernels`
  const headers = { authorization: 'token secret' }
  const created = await fetch(`http://${kernels}`, { method: 'POST', headers })
  const { id } = (await created.json()) as { id: string }
  const channel = new WebSocket(`ws://${kernels}/${id}/channels`, { headers })
  ctx.after(() => channel.terminate())
  await once(channel, 'open')
  const printed: string[] = []
  channel.on('error', () => undefined)
  channel.on('message', (data: Buffer) => {
    const message = JSON.parse(data.toString()) as KernelMessage
    if (message.msg_type === 'stream') printed.push(message.content.text ?? '')
  })
  const unless = (): string | undefined =>
    channel.readyState === channel.OPEN ? undefined : `the channel has closed: ${forwarding.err()}`
  let cells = 0
  return {
    runCell(code) {
      const header = { msg_id: `${++cells}`, msg_type: 'execute_request', version: '5.3' }
      const content = { code, silent: false }
      const message = { header, parent_header: {}, metadata: {}, channel: 'shell', content }
      channel.send(JSON.stringify(message))
      return eventually(() => printed.shift(), { what: 'the cell prints', unless })
    },
    async close() {
      assert.equal((await run(program, ['cancel', job], { env })).code, 0)
      assert.equal(await forwarding.ended, 0, forwarding.err())
    },
  }
}
