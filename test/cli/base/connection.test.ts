// Tests which responses of a proxy make a command wait for a remote site.

import { once } from 'node:events'
import { createServer, type AddressInfo } from 'node:net'
import { connectTo } from '../../../cli/base/remote/connection.ts'
import type { Terminal } from '../../../cli/base/terminal.ts'
import { codeOf } from '../../../node/system/failure.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('connections to a remote site through a proxy')

t('status 503 means that the site is temporarily unreachable, and 403 is final', async (ctx) => {
  let status = 0
  const proxy = createServer((socket) => {
    socket.on('error', () => undefined)
    socket.once('data', () => socket.end(`HTTP/1.1 ${status} Refused\r\n\r\n`))
  })
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  ctx.after(() => void proxy.close())
  const env = { https_proxy: `http://127.0.0.1:${(proxy.address() as AddressInfo).port}` }
  const dial = { terminal: { env } as unknown as Terminal, key: undefined }
  const codes: unknown[] = []
  for (status of [503, 403]) codes.push(await connectTo('https://a.example', dial).catch(codeOf))
  assert.equal(codes, ['unreachable', 'proxy'])
})
