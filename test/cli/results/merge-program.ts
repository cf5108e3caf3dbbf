// Runs the merge of merge-rig.ts in its own process, and prints the outcome or the error code.
//
// Usage: merge-program.ts BASE [N]. With N, the process kills itself before its Nth change to the
// file system. As root, it runs as the owner of BASE.

import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { openMergeRig } from './merge-rig.ts'

const [base = '', point = '0'] = process.argv.slice(2)
let left = Number(point)

const changing =
  /^(chmod|chown|copyFile|link|mkdir|rename|rm|rmdir|symlink|unlink|utimes|writeFile|truncate|write)(Sync)?$/
await using handle = await fs.promises.open(import.meta.filename)
for (const calls of [fs, fs.promises, Object.getPrototypeOf(handle)]) {
  for (const name of Object.getOwnPropertyNames(calls).filter((one) => changing.test(one))) {
    const call = calls[name]
    calls[name] = function (this: unknown, ...args: unknown[]) {
      const isIdle = name.startsWith('mkdir') && fs.existsSync(args[0] as string)
      if (!isIdle && --left === 0) process.kill(process.pid, 'SIGKILL')
      return call.apply(this, args)
    }
  }
}
syncBuiltinESMExports()
process.setuid!(fs.statSync(base).uid)

const outcome = await openMergeRig(base)
  .merge()
  .catch(({ code }: NodeJS.ErrnoException) => ({ code }))
left = -1
process.stdout.write(JSON.stringify(outcome))
