// What the installation has, so that the dashboard can omit unused concepts. The cost is the same for any number of apps.
import { look } from './control.js';

export const installation = {
  /** @type {string[] | null} the first two apps, or null while they cannot be listed */
  apps: null,
  hasCustomers: false,
};

export const onlyApp = () => (installation.apps?.length === 1 ? installation.apps[0] : '');

let surveys = 0;

// survey updates installation, and then dispatches the event "surveyed".
export async function survey() {
  const mine = ++surveys;
  /** @type {{id: string}[][] | null} */
  const lists = await Promise.all([look('apps?limit=2'), look('accounts?limit=2')]).catch(() => null); // the views report errors
  if (!lists || mine !== surveys) return;
  const [apps, accounts] = lists;
  installation.apps = apps.map((app) => app.id);
  installation.hasCustomers = accounts.some((account) => account.id !== 'default');
  dispatchEvent(new Event('surveyed'));
}
