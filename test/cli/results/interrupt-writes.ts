// Preloaded into a command to interrupt its change number $FAULT_AT to a file. With FAULT=kill the
// process is killed there; with FAULT=full, that write and all later ones fail with ENOSPC. An
// interrupted write stores half of its data. Locks are not counted.

import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'

type Call = (this: unknown, ...args: unknown[]) => unknown

const isKill = process.env['FAULT'] === 'kill'
let left = Number(process.env['FAULT_AT'])
const { writeFileSync } = fs

function intercept(owner: object, name: string, writeHalf?: Call): void {
  const methods = owner as Record<string, Call>
  const original = methods[name]!
  methods[name] = function (...args) {
    const isLock = /\/batch\/(lock|part)-/.test(String(args[0]))
    if (isLock || (!isKill && !writeHalf) || left-- > 0) return original.apply(this, args)
    writeHalf?.apply(this, args)
    if (isKill) process.kill(process.pid, 'SIGKILL')
    throw Object.assign(new Error('no space left on device'), { code: 'ENOSPC' })
  }
}

function half(data: unknown): Buffer {
  const bytes = Buffer.from(data as string)
  return bytes.subarray(0, bytes.length >> 1)
}

const handle = await fs.promises.open(import.meta.filename)
await handle.close()
intercept(Object.getPrototypeOf(handle) as object, 'writeFile', function (data) {
  writeFileSync((this as typeof handle).fd, half(data))
})
intercept(fs, 'writeFileSync', (path, data, options) =>
  writeFileSync(path as string, half(data), options as fs.WriteFileOptions),
)
for (const name of ['renameSync', 'unlinkSync']) intercept(fs, name)
for (const name of ['rename', 'rm']) intercept(fs.promises, name)
syncBuiltinESMExports()
