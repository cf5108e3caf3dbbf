// Tests the export of modules from init's proposal to jobs at their home and at another site.
// group: job-files

import { assert, suite } from '../../harness.ts'
import { setTemporarily } from '../shared.ts'
import { filesCampus } from './campuses.ts'

const t = suite('site layers on the campus')

t(
  "[EXPORT-7] [EXPORT-8] with init's proposal, a home uses its originals and a host one copy",
  async (ctx) => {
    const campus = await filesCampus()
    const [first, second] = [campus.newUser(ctx), campus.newUser(ctx)]
    const [home, host] = [campus.site('slurm'), campus.site('embedded')]
    const config = '/srv/gridnode/gridnode.toml'
    assert.match(
      home.user('root').read(config),
      '#export_software = ["/apps"]\n#licensed_modules = []\n',
    )
    await setTemporarily(ctx, home, {
      'data.export_software': '["/apps"]',
      'data.licensed_modules': '[]',
    })
    const inode = 'stat -c %i /apps/seqtool/2.1/bin/seqtool'
    const run = async (name: string, site: string): Promise<string> => {
      const user = home.user(name)
      user.write(
        'work/job.sh',
        `#!/bin/bash -e\nmodule load seqtool\nseqtool --version\n${inode}\n`,
      )
      const { out, err } = await user.attempt(
        `gridnode submit --quiet --walltime 2m --require 'site == "${site}"' job.sh`,
        { cwd: 'work' },
      )
      assert.match(err, /sharing .*this site's modules \(/)
      return user.run(`gridnode wait ${out.trim()} >&2 && gridnode logs ${out.trim()}`)
    }
    const original = `seqtool 2.1\n${await home.user('root').run(inode)}`
    assert.equal(await run(first, home.name), original)
    const copy = await run(first, host.name)
    assert.ok(copy !== original)
    assert.equal(await run(second, host.name), copy)
  },
)
