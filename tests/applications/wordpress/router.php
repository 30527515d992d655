<?php
// Serves WordPress under `php -S`. /install creates the site, /write?text=… publishes a post, and / is the front page.

define('ABSPATH', getenv('APPLICATIONS') . '/usr/share/wordpress/');
define('DB_HOST', getenv('DB_ADDRESS'));
define('DB_NAME', getenv('DB_NAME'));
define('DB_USER', getenv('DB_USER'));
define('DB_PASSWORD', getenv('DB_PASSWORD'));
define('DB_CHARSET', 'utf8mb4');
define('DB_COLLATE', '');
define('WP_HOME', "http://{$_SERVER['HTTP_HOST']}");
define('WP_SITEURL', WP_HOME);
define('WP_CONTENT_DIR', getenv('SCRATCH'));
define('WP_USE_THEMES', true);
define('WP_HTTP_BLOCK_EXTERNAL', true);
define('DISABLE_WP_CRON', true);
define('AUTOMATIC_UPDATER_DISABLED', true);
$table_prefix = 'wp_';

$path = parse_url($_SERVER['REQUEST_URI'], PHP_URL_PATH);
define('WP_INSTALLING', $path === '/install');

require ABSPATH . 'wp-includes/plugin.php';
// WP_HTTP_BLOCK_EXTERNAL still allows requests to the site itself, which would block a server with one process.
add_filter('pre_http_request', fn () => new WP_Error('blocked', 'The test sends no requests.'));
add_filter('pre_wp_mail', fn () => false);
add_filter('pre_option_default_pingback_flag', fn () => 0);
add_filter('pre_option_ping_sites', fn () => '');
add_filter('theme_root', fn () => ABSPATH . 'wp-content/themes');
// The theme has no customizations to look up at startup. Skipping that lets a lock on wp_posts hold the page's main query.
add_filter('posts_pre_query', fn ($posts) => $path === '/' && !did_action('parse_request') ? [] : $posts);
require ABSPATH . 'wp-settings.php';

function publish(string $title): void
{
    $post = ['post_title' => $title, 'post_content' => "Text of $title.", 'post_status' => 'publish', 'post_author' => 1];
    $id = wp_insert_post($post, true);
    if (is_wp_error($id)) {
        wp_die($id);
    }
}

if ($path === '/install') {
    require ABSPATH . 'wp-admin/includes/upgrade.php';
    wp_install('Xenon test site', 'admin', 'admin@example.invalid', false);
    // From now on, every complete front page lists three posts.
    update_option('posts_per_page', 3);
    array_map('publish', ['First', 'Second', 'Third']);
    echo 'Success';
} elseif ($path === '/write') {
    publish($_GET['text']);
    echo 'Success';
} else {
    wp();
    require ABSPATH . WPINC . '/template-loader.php';
}
