// Tests the export of modules from init's proposal to jobs at their home and at another site.

import { assert, suite } from '../../harness.ts'
import { openCampus } from '../campus.ts'

const t = suite('site layers on the campus')

t(
  "[EXPORT-7] [EXPORT-8] with init's proposal, a home uses its originals and a host one copy",
  async (ctx) => {
    const campus = await openCampus(ctx, { sites: { slurm: {}, embedded: {} } })
    const [home, host] = [campus.site('slurm'), campus.site('embedded')]
    const config = '/srv/gridnode/gridnode.toml'
    assert.match(
      home.user('root').read(config),
      '#export_software = ["/apps"]\n#licensed_modules = []\n',
    )
    await home
      .user('gridnode')
      .run(
        `sed -i 's/^#export_/export_/; s/^#licensed_/licensed_/' ${config} && gridnode admin reload`,
      )
    const inode = 'stat -c %i /apps/seqtool/2.1/bin/seqtool'
    const run = async (name: 'ada' | 'bob', site: string): Promise<string> => {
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
    assert.equal(await run('ada', home.name), original)
    const copy = await run('ada', host.name)
    assert.ok(copy !== original)
    assert.equal(await run('bob', host.name), copy)
  },
)
