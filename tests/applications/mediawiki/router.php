<?php
// Serves MediaWiki under `php -S`. /install creates the wiki, /write?text=… edits a page through the API, and / shows that page.

$root = getenv('APPLICATIONS') . '/usr/share/mediawiki';
$path = parse_url($_SERVER['REQUEST_URI'], PHP_URL_PATH);

if ($path === '/install') {
    $command = [
        PHP_BINARY, "$root/maintenance/install.php", '--dbserver', getenv('DB_ADDRESS'), '--dbname', getenv('DB_NAME'),
        '--dbuser', getenv('DB_USER'), '--dbpass', getenv('DB_PASSWORD'), '--pass', bin2hex(random_bytes(16)),
        '--confpath', getenv('SCRATCH'), '--server', "http://{$_SERVER['HTTP_HOST']}", 'Wiki', 'Admin',
    ];
    passthru(implode(' ', array_map('escapeshellarg', $command)) . ' 2>&1', $status);
    echo $status === 0 ? 'Success' : 'Failure';
    return;
}

define('MW_CONFIG_FILE', __DIR__ . '/settings.php');
chdir($root);
if ($path === '/write') {
    // An anonymous user's edit token is constant.
    $_POST = ['action' => 'edit', 'format' => 'json', 'title' => 'Main Page', 'token' => '+\\'];
    $_POST += ['summary' => $_GET['text'], 'text' => "Text of [[{$_GET['text']}]]. [[Category:Edited]]"];
    $_GET = [];
    $_SERVER['REQUEST_METHOD'] = 'POST';
    require "$root/api.php";
} else {
    $_GET = ['title' => 'Main_Page'];
    require "$root/index.php";
}
