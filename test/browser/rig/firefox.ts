// Drives a real Firefox for the console tests through its native protocol, WebDriver BiDi. Only the
// operations of a keyboard user are supported.
//
// Invariants: the profile is removed when the test ends. Background requests to the vendor go to a
// port of the test that never responds.

import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import { createServer, type AddressInfo } from 'node:net'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { Context } from '../../harness.ts'

export interface Firefox {
  /** The download directory. */
  readonly folder: string
  /** Opens a new window, because the initial window and one that has saved a file have no focus. */
  open(address: string): Promise<void>
  /** The result must be serializable as JSON. */
  evaluate<T>(expression: string): Promise<T>
  press(key: keyof typeof keys): Promise<void>
  /** Selects files as a user does after pressing the button of the page's first file input. */
  chooseFiles(paths: readonly string[]): Promise<void>
}

/** WebDriver's characters for these keys. */
const keys = { Tab: '\uE004', Enter: '\uE006', Space: ' ' } as const

/** Skips the test if Firefox is not installed, or fails it in CI. */
export async function openFirefox(ctx: Context): Promise<Firefox> {
  const found = spawnSync('sh', ['-c', 'command -v firefox-esr || command -v firefox'], {
    encoding: 'utf8',
  }).stdout.trim()
  if (found === '') ctx.skip('needs the program firefox-esr')
  const [profile, folder] = [ctx.tmp(), join(ctx.tmp(), 'saved')]
  mkdirSync(folder)
  const nowhere = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1')
  await once(nowhere, 'listening')
  ctx.after(() => nowhere.close())
  const { port } = nowhere.address() as AddressInfo
  const settings = {
    'dom.ipc.processCount': 1,
    'dom.ipc.processPrelaunch.enabled': false,
    'browser.aboutwelcome.enabled': false,
    'termsofuse.bypassNotification': true,
    'browser.shell.checkDefaultBrowser': false,
    'datareporting.policy.dataSubmissionEnabled': false,
    'network.captive-portal-service.enabled': false,
    'network.connectivity-service.enabled': false,
    'network.proxy.type': 1,
    'network.proxy.http': '127.0.0.1',
    'network.proxy.http_port': port,
    'network.proxy.ssl': '127.0.0.1',
    'network.proxy.ssl_port': port,
    'network.trr.mode': 5,
  }
  writeFileSync(
    join(profile, 'user.js'),
    Object.entries(settings)
      .map(([name, value]) => `user_pref(${JSON.stringify(name)}, ${JSON.stringify(value)})\n`)
      .join(''),
  )
  const child = spawn(found, ['--headless', '--remote-debugging-port=0', '--profile', profile], {
    stdio: ['ignore', 'ignore', 'pipe'],
    env: { ...process.env, HOME: profile },
  })
  ctx.after(async () => {
    if (child.exitCode !== null || child.signalCode !== null) return
    const ended = once(child, 'exit')
    child.kill('SIGTERM')
    await ended
  })
  const address = await new Promise<string>((resolve, reject) => {
    const lines = createInterface(child.stderr)
    lines.on('line', (line) => {
      const [, found] = /BiDi listening on (ws:\S+)/.exec(line) ?? []
      if (found !== undefined) resolve(found)
    })
    child.once('error', reject).once('exit', () => reject(new Error('firefox has ended')))
  })
  const ask = await connect(ctx, `${address}/session`)
  await ask('session.new', { capabilities: {} })
  await ask('browser.setDownloadBehavior', {
    downloadBehavior: { type: 'allowed', destinationFolder: folder },
  })
  const newWindow = async (): Promise<string> =>
    (await ask<{ context: string }>('browsingContext.create', { type: 'window' })).context
  let context = ''
  return {
    folder,
    async open(url) {
      const before = context
      context = await newWindow()
      await ask('browsingContext.navigate', { context, url, wait: 'none' })
      if (before !== '') await ask('browsingContext.close', { context: before })
    },
    async evaluate(expression) {
      const answer = await ask<Evaluated>('script.evaluate', {
        expression: `(async () => JSON.stringify(await (${expression})))()`,
        target: { context },
        awaitPromise: true,
      })
      if (answer.exceptionDetails) throw new Error(answer.exceptionDetails.text)
      return JSON.parse(answer.result?.value ?? 'null')
    },
    async press(key) {
      const actions = ['keyDown', 'keyUp'].map((type) => ({ type, value: keys[key] }))
      const keyboard = { type: 'key', id: 'keys', actions }
      await ask('input.performActions', { context, actions: [keyboard] })
    },
    async chooseFiles(files) {
      const locator = { type: 'css', value: 'input[type=file]' }
      const {
        nodes: [element],
      } = await ask<{ nodes: readonly { readonly sharedId: string }[] }>(
        'browsingContext.locateNodes',
        { context, locator },
      )
      const { sharedId } = element!
      await ask('input.setFiles', { context, element: { sharedId }, files })
    },
  }
}

interface Evaluated {
  readonly result?: { readonly value?: string }
  readonly exceptionDetails?: { readonly text: string }
}

type Ask = <Answer>(method: string, params: object) => Promise<Answer>

async function connect(ctx: Context, address: string): Promise<Ask> {
  const socket = new WebSocket(address)
  await new Promise((resolve, reject) => {
    socket.addEventListener('open', resolve)
    socket.addEventListener('error', () => reject(new Error(`no connection to ${address}`)))
  })
  ctx.after(() => socket.close())
  const open = new Map<number, { resolve: (value: never) => void; reject: (e: Error) => void }>()
  socket.addEventListener('message', ({ data }) => {
    const { id, result, error, message } = JSON.parse(String(data))
    const asked = open.get(id)
    open.delete(id)
    if (error === undefined) asked?.resolve(result as never)
    else asked?.reject(new Error(`${error}: ${message}`))
  })
  socket.addEventListener('close', () => {
    for (const { reject } of open.values()) reject(new Error('firefox has gone'))
  })
  let last = 0
  return (method, params) =>
    new Promise((resolve, reject) => {
      open.set(++last, { resolve, reject })
      socket.send(JSON.stringify({ id: last, method, params }))
    })
}
