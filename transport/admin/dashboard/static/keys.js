// The API key with which somebody looks at messages. It stays in this tab, and is in no address but that of the client's WebSocket.
import { el, say, visible } from './dom.js';

const place = (app) => `key of ${app}`;
export const appOf = (key) => key.split('.')[0];
export const keyOf = (app) => sessionStorage.getItem(place(app)) ?? '';
export const keep = (key) => sessionStorage.setItem(place(appOf(key)), key);
export const forget = (app) => sessionStorage.removeItem(place(app));

const form = /^[\w-]+\.[\w-]+:.+$/;

// problemOf says why a text is not a key of an app ("" for any).
export function problemOf(key, app) {
  if (!form.test(key)) return 'This is not an API key; one looks like app.key:secret.';
  return app && appOf(key) !== app ? `This is a key of app ${visible(appOf(key))}; use one of ${visible(app)}.` : '';
}

// keyForm asks for a key of an app and calls done(key) with one that looks right. why is said first.
export function keyForm(app, why, done) {
  const input = el('input', { type: 'password', autocomplete: 'off', required: true, placeholder: `${app}.key:secret` });
  const problem = el('p', { class: 'note bad', role: 'alert' }, why);
  return el('form', {
    class: 'controls',
    onsubmit: (e) => {
      e.preventDefault();
      const key = input.value.trim(), wrong = problemOf(key, app);
      say(problem, wrong);
      if (wrong) return input.select();
      keep(key);
      done(key);
    },
  }, el('label', { class: 'wide' }, `API key of app ${visible(app)} `, input), el('button', { class: 'first' }, 'Show messages'), problem);
}
