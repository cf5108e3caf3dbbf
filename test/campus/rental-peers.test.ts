// Runs the example of docs/user/rentals.md: one Dask cluster on rented machines at two sites, which find
// each other through GRIDNODE_PEERS.
// group: campus-services

import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { assert, eventually, suite } from '../harness.ts'
import { servicesCampus } from './groups.ts'

const t = suite('campus: a rental at two sites')
const manual = readFileSync(join(import.meta.dirname, '../../docs/user/rentals.md'), 'utf8')

/** Returns the manual's code block that starts with this line. */
function example(firstLine: string): string {
  const [block = ''] = /^( {4}.*\n)+/.exec(manual.slice(manual.indexOf(`    ${firstLine}\n`))) ?? []
  return block.replaceAll(/^ {4}/gm, '')
}

t(
  '[PEERS-1] one Dask cluster spans a Slurm site and a site with the embedded executor',
  async (ctx) => {
    if (!existsSync('/usr/bin/dask')) return ctx.skip('python3-distributed is not installed')
    const campus = await servicesCampus()
    const user = campus.site('embedded').user(campus.newUser(ctx))
    user.write('pi/cluster.sh', example('#!/bin/sh'))
    user.write('pi/pi.py', example('import os, random, sys'))
    const rent =
      'gridnode rent -q --take 1 --at slurm.example=1 --at embedded.example=1 --walltime 8m ' +
      '--begin now+15 --start-by now+15 --memory 1GiB --budget 10 --in pi.py cluster.sh'
    const id = (await user.run(rent, { cwd: 'pi' })).trim()
    const status = await eventually(async () => {
      const { out } = await user.attempt(`gridnode status ${id}; sleep 1`)
      return new RegExp(`${user.name}: (done|failed|expired)`).test(out) ? out : undefined
    })
    const { out, err } = await user.attempt(`gridnode logs ${id}`)
    assert.match(out + err, /^pi = 3\.1\d+, computed at embedded\.example and slurm\.example$/m)
    assert.match(status, /2 of 2 tasks done/)
  },
)
