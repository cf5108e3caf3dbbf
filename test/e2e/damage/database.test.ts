// Damages the database and the marks of a site.

import { suite } from '../../harness.ts'
import { tryCases } from './site-rig.ts'

const t = suite('damaged files: database')

t('the site trades after damage to its database and its marks', (ctx) => tryCases(ctx, 'database'))
